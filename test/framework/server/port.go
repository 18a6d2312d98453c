package server

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// FreePort returns a loopback port for a program that cannot pick its own. It is below the
// range of ephemeral ports, so no outgoing connection takes it in the meantime. To keep tests in other
// processes from choosing it, FreePort binds the UDP port with the same number on another loopback address.
func FreePort(t T) int {
	t.Helper()
	for range 1000 {
		port := 20_000 + 2*rand.N(6_000) // even, because Vault also takes the port after its own
		claim, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.2:", port))
		if err != nil {
			continue
		}
		t.Cleanup(func() { claim.Close() })
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			l.Close()
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}
