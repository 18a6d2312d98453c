// Package ota tests artifacts and rollouts with the built program, across kills, restores and full disks.
package ota

import (
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }
