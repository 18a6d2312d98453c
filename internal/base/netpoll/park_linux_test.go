package netpoll

import (
	"testing"
	"time"
)

// Pauses have the worker park, and bursts have it wait in the system again. No message is missed in between, and Close ends a parked worker.
func TestSparseAndDenseTraffic(t *testing.T) {
	c, client := pair(t, open(t))
	start(t, c, echo(c))
	for i := range 210 {
		if i%100 < 10 {
			time.Sleep(4 * parkFrom)
		}
		if err := ask(client, "ping"); err != nil {
			t.Fatal(i, err)
		}
	}
}
