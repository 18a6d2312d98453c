package tcpack

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// filled returns the ends of a connection whose sender has more queued than the receiver has room for.
func filled(t *testing.T) (sender, receiver net.Conn) {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.OK(t, err)
	defer ln.Close()
	receiver, err = new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String())
	require.OK(t, err)
	t.Cleanup(func() { receiver.Close() })
	sender, err = ln.Accept()
	require.OK(t, err)
	t.Cleanup(func() { sender.Close() })
	_ = sender.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	_, err = sender.Write(make([]byte, 64<<20))
	if err == nil {
		t.Fatal("the buffers took everything")
	}
	return sender, receiver
}

func TestWait(t *testing.T) {
	t.Parallel()
	sender, receiver := filled(t)
	goOn := func() error { return nil }
	if err := Wait(sender, 100*time.Millisecond, goOn); !errors.Is(err, errStalled) {
		t.Errorf("with a peer that reads nothing: %v", err)
	}
	if err := Wait(sender, time.Hour, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("with a check that fails: %v", err)
	}
	go func() { _, _ = io.Copy(io.Discard, receiver) }()
	if err := Wait(sender, time.Minute, goOn); err != nil {
		t.Errorf("with a peer that reads: %v", err)
	}
	if err := Wait(nil, 0, goOn); err != nil {
		t.Errorf("without a socket: %v", err)
	}
}
