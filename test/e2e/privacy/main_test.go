// Package privacy tests export, import, erasure and containment with the built program, across kills and full disks.
package privacy

import (
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }
