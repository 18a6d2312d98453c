package server

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

var offered sync.Map

// FreePort returns a loopback port for a program that cannot pick its own. It lies below the
// range that the system hands out, so no connection takes it in the meantime.
func FreePort(t T) int {
	t.Helper()
	for range 1000 {
		port := 20_000 + rand.N(12_000)
		if _, taken := offered.LoadOrStore(port, true); taken {
			continue
		}
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			l.Close()
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}
