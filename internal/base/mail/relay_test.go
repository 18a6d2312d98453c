package mail

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	gomail "github.com/wneessen/go-mail"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

// Whether it is worth to try again follows from the mail server's answer.
func TestRefusedAddress(t *testing.T) {
	t.Parallel()
	box := mailbox.New(t, mailbox.Options{})
	for _, c := range []struct {
		answer string
		code   errs.Code
		says   string
	}{
		{"550 5.1.1 no such user", errs.Invalid, "refuses the address (550 5.1.1)"},
		{"556 5.1.10 null MX", errs.Invalid, "(556 5.1.10)"},
		{"550-5.2.1 disabled\r\n550 5.2.1 for good", errs.Invalid, "(550 5.2.1)"},
		{"554 5.7.1 client host 5.1.1.9 rejected", errs.Unavailable, "(554 5.7.1)"},
		{"504 5.5.2 Helo command rejected", errs.Unavailable, "(504 5.5.2)"},
		{"553 5.1.8 Sender address rejected", errs.Unavailable, "(553 5.1.8)"},
		{"550 relaying for 5.1.1.9 denied", errs.Unavailable, "(550)"},
		{"552 5.2.2 over quota", errs.Unavailable, "mailbox is full (552 5.2.2)"},
		{"552 over quota", errs.Unavailable, "mailbox is full (552)"},
		{"450 4.1.1 try again later", errs.Unavailable, "put off the e-mail (450 4.1.1)"},
	} {
		box.Refuse(c.answer)
		err := sender(t, box, false).Deliver(t.Context(), "ops@example.com", message)
		if errs.CodeOf(err) != c.code || !strings.Contains(errs.Message(err), c.says) || !errors.As(err, new(*gomail.SendError)) {
			t.Errorf("%s: %v", c.answer, err)
		}
	}
}

func TestGreeting(t *testing.T) {
	t.Parallel()
	for domain, want := range map[string]string{
		"mq.example.org": "mq.example.org", "192.0.2.7": "[192.0.2.7]", "2001:db8::7": "[IPv6:2001:db8::7]",
		"localhost": "[127.0.0.1]", "": "[127.0.0.1]", "a.b\r\nRSET": "[127.0.0.1]",
	} {
		box := mailbox.New(t, mailbox.Options{})
		s := sender(t, box, false)
		s.Domain = func() string { return domain }
		require.OK(t, s.Deliver(t.Context(), "ops@example.com", message))
		if got := box.Clear()[0]; got != "EHLO "+want {
			t.Errorf("%q: %s", domain, got)
		}
	}
}

func (s *slots) waiters() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting)
}

func TestConnectionsAreLimited(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	defer silent.Close()
	s, err := New(Config{Server: silent.Addr().String(), From: "keepmq@example.com"})
	require.OK(t, err)
	var senders sync.WaitGroup
	defer senders.Wait()
	for range DefaultConnections {
		senders.Go(func() { _ = s.Deliver(t.Context(), "ops@example.com", message) }) // it fails when the test hangs up
		conn, err := silent.Accept()
		require.OK(t, err)
		defer conn.Close()
	}

	// Neither an e-mail nor a test of new settings for that server gets a further connection.
	trial, err := New(s.Config())
	require.OK(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range []error{s.Deliver(ended, "ops@example.com", message), s.Try(ended, trial, "ops@example.com", message)} {
		if !errors.Is(err, errBusy) {
			t.Errorf("got %v, want %v", err, errBusy)
		}
	}

	// A higher limit holds at once, and so do the other new settings.
	box := mailbox.New(t, mailbox.Options{})
	wider := sender(t, box, false).Config()
	wider.Connections = DefaultConnections + 1
	other, err := New(wider)
	require.OK(t, err)
	s.Use(other)
	require.OK(t, s.Deliver(t.Context(), "ops@example.com", message))
}

func TestWaitingHasNoTimeoutAndKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{Server: "127.0.0.1:1", From: "keepmq@example.com", Connections: 1})
		require.OK(t, err)
		require.OK(t, s.slots.acquire(t.Context()))
		var order []int
		for i := range 3 {
			go func() {
				if s.slots.acquire(t.Context()) == nil {
					order = append(order, i)
					s.slots.release()
				}
			}()
			synctest.Wait()
		}
		result := make(chan error)
		go func() { result <- s.Deliver(t.Context(), "not an address", message) }() // it fails before it dials
		time.Sleep(10 * Timeout)
		if n := s.slots.waiters(); n != 4 {
			t.Errorf("%d are waiting", n)
		}
		s.slots.release()
		if err := <-result; errs.CodeOf(err) != errs.Invalid || !slices.Equal(order, []int{0, 1, 2}) {
			t.Errorf("%v after %v", err, order)
		}
	})
}
