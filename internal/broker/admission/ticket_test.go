package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

// next returns what arrives at the peer with one packet, or nothing if nothing comes.
func (c *caller) next() string {
	c.far.SetReadDeadline(time.Now().Add(time.Minute))
	b := make([]byte, 100)
	n, _ := c.far.Read(b)
	return string(b[:n])
}

// say writes at the guest's side.
func (c *caller) say(s string) {
	go func() {
		if n, err := c.Write([]byte(s)); n != len(s) || err != nil {
			c.t.Errorf("write %q: %d, %v", s, n, err)
		}
	}()
	synctest.Wait()
}

// The ticket that ends a handshake goes out with the first answer, or with the end;
// everything else at once.
func TestTicketWaits(t *testing.T) {
	const hello, ticket, answer = "\x16hello\x17finished", "\x17ticket", "\x17answer"
	inBubble(t, func(t *testing.T) {
		d := New(Config{})
		defer d.Close()
		c := call(t, d, "192.0.2.1", "a").must()
		c.say(hello)
		if got := c.next(); got != hello {
			t.Errorf("the handshake: got %q", got)
		}
		c.say(ticket)
		c.Seat()
		c.say(answer)
		if got := c.next(); got != ticket+answer {
			t.Errorf("the first answer: got %q", got)
		}
		c.say(answer)
		if got := c.next(); got != answer {
			t.Errorf("the second answer: got %q", got)
		}
		c.Close()

		// An alert looks the same: the peer is to learn why it is refused.
		c = call(t, d, "192.0.2.1", "b").must()
		c.say(ticket)
		go c.Close()
		if got := c.next(); got != ticket {
			t.Errorf("at the end: got %q", got)
		}
		if synctest.Wait(); !c.cut() {
			t.Error("the connection is open")
		}

		// Nobody waits for ever for who does not read it.
		c = call(t, d, "192.0.2.1", "c").must()
		c.say(ticket)
		before := time.Now()
		c.Close()
		if waited := time.Since(before); waited > time.Second {
			t.Errorf("closing took %v", waited)
		}
	})
}
