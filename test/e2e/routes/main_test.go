// Package routes tests routes and connectors with the built program and real destinations, across kills, restores and full disks.
package routes

import (
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }
