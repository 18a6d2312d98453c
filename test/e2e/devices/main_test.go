// Package devices tests commands, desired state, imports and edge fleets with the built program, across kills, restores and full disks.
package devices

import (
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }
