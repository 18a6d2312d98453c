// Package history tests readings, alarms and dashboards with the built program, across kills, restores and full disks.
package history

import (
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }
