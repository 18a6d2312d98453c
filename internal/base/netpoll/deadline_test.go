//go:build linux

package netpoll

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

// Before Start, too, the deadline that was set last holds, whatever was set before.
func TestDeadlineIsPutOff(t *testing.T) {
	const soon, later = 50 * time.Millisecond, 150 * time.Millisecond
	for name, next := range map[string]time.Time{"none": {}, "an hour": time.Now().Add(time.Hour)} {
		t.Run(name, func(t *testing.T) {
			c, client := pair(t, open(t))
			if err := errors.Join(c.SetDeadline(time.Now().Add(soon)), c.SetDeadline(next)); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(later, func() { client.Write([]byte("late")) })
			got := make([]byte, 10)
			if n, err := c.Read(got); string(got[:n]) != "late" || err != nil {
				t.Errorf("read %q, %v", got[:n], err)
			}

			sent := make([]byte, 16<<20) // more than the system takes while nobody reads
			_, _ = rand.Read(sent)       // never fails
			received := make(chan []byte, 1)
			time.AfterFunc(later, func() {
				all, _ := io.ReadAll(client)
				received <- all
			})
			if err := errors.Join(c.SetWriteDeadline(time.Now().Add(soon)), c.SetWriteDeadline(next)); err != nil {
				t.Fatal(err)
			}
			if n, err := c.Write(sent); n != len(sent) || err != nil {
				t.Errorf("wrote %d, %v", n, err)
			}

			over := make(chan error, 1)
			go func() {
				_, err := c.Read(got)
				over <- err
			}()
			time.Sleep(soon)
			if err := c.SetReadDeadline(time.Unix(1, 0)); err != nil {
				t.Fatal(err)
			}
			if err := <-over; !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("a reader that is to end: %v", err)
			}
			c.Close()
			if !bytes.Equal(<-received, sent) {
				t.Error("something else arrived")
			}
		})
	}
}
