package crash

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// castSmall adds those that a damaged or full disk concerns.
func (w *world) castSmall(size int) {
	for _, p := range []*role{
		w.publisher("one5", mqtt.V5, 1, "load", 1),
		w.publisher("one4", mqtt.V311, 1, "load", 1),
		w.publisher("two5", mqtt.V5, 2, "load", 1),
	} {
		p.tolerant = true
		for _, s := range p.streams {
			s.size = size
		}
	}
	w.subscriber("two5", mqtt.V5, 2, "load/#")
	w.subscriber("one4", mqtt.V311, 1, "load/#")
	w.subscriber("away5", mqtt.V5, 2, "load/#").online = 0
}

// gather has everybody come, and get what is due, in a life without load.
func (w *world) gather() {
	w.T.Helper()
	w.all = true
	l, wait := w.begin(0)
	l.phase.Store(draining)
	w.until(l, 3*fixture.Timeout, w.settled)
	l.kill()
	wait()
	w.bury(l.process)
	w.all = false
}

// More durable messages are refused while too little room is left, and what
// needs no room goes on. With room, everything does.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if !fixture.IsRoot(t) {
		return
	}
	w := newWorld(t, fixture.RAMDisk(t, 400), seed(t))
	w.castSmall(0)
	w.gather()
	l, wait := w.begin(0)
	l.stopping.Store(true) // connections may be refused
	w.until(l, fixture.Timeout, l.more(300))
	free := fixture.Fill(t, w.Dir, 64<<20)
	w.until(l, fixture.Timeout, func() error {
		if w.refused.Load() < 5 {
			return errors.New("nothing is refused on a full disk")
		}
		return nil
	})
	if !strings.Contains(l.log.String(), "almost full") {
		t.Errorf("the log does not say that the disk is full:\n%s", l.tail())
	}
	w.checkFull(l)
	if code := w.readiness(); code != http.StatusServiceUnavailable {
		t.Errorf("/readyz answers %d on a full disk", code)
	}
	free()
	w.until(l, fixture.Timeout, l.more(300))
	if code := w.readiness(); code != http.StatusOK {
		t.Errorf("/readyz answers %d when there is room again", code)
	}
	l.kill()
	wait()
	w.check(l)
	w.finish()
	w.report(1)
}

// readiness returns the status of /readyz.
func (w *world) readiness() int {
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: w.TLS.Clone(), DisableKeepAlives: true}, Timeout: fixture.Timeout}
	res, err := c.Get("https://" + strings.Replace(w.https, "127.0.0.1", "localhost", 1) + "/readyz")
	if err != nil {
		w.T.Fatal(err)
	}
	defer res.Body.Close()
	return res.StatusCode
}

// checkFull checks what a full disk must and must not stop.
func (w *world) checkFull(l *life) {
	t := w.T
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		c, ack := w.Raw(w.Someone("volatile"), v, true, 0)
		if ack == nil || ack.Code != mqtt.Success {
			t.Fatalf("%v: a volatile session on a full disk: %+v", v, ack)
		}
		c.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "free/#", QoS: 1}}})
		if _, ok := c.Next().(*mqtt.Suback); !ok {
			t.Fatalf("%v: no SUBACK on a full disk", v)
		}
		for qos := range byte(2) {
			c.Write(&mqtt.Publish{PacketID: uint16(qos) * 7, QoS: qos, Topic: []byte("free/x"), Payload: []byte("x")})
			if !c.Gets("free/x") {
				t.Errorf("%v: volatile traffic of QoS %d is stopped by a full disk", v, qos)
			}
		}
		c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("load/x"), Payload: []byte("x")})
		switch p := c.Acknowledgement(); {
		case v < mqtt.V5 && p != nil:
			t.Errorf("%v: a durable message was answered by %+v on a full disk", v, p)
		case v >= mqtt.V5 && (p == nil || p.Code != mqtt.QuotaExceeded || p.ReasonString.Or("") == ""):
			t.Errorf("%v: a durable message was answered by %+v on a full disk", v, p)
		}
		c.Close()
		c, ack = w.Raw(w.Someone("newcomer"), v, false, 1000)
		if c.Close(); ack == nil || ack.Code == mqtt.Success {
			t.Errorf("%v: a new persistent session on a full disk: %+v", v, ack)
		}
	}
	select {
	case <-l.exited:
		t.Fatalf("the server ended: %v\n%s", l.err, l.tail())
	default:
	}
	c, ack := w.Raw(w.Someone("sub-away5"), mqtt.V5, false, mqtt.SessionNeverExpires)
	if ack == nil || !ack.SessionPresent {
		t.Errorf("a session that was there, on a full disk: %+v", ack)
	}
	c.Close()
}

// A disk that is smaller than what is kept free serves what needs no disk, and
// says so.
func TestTinyDisk(t *testing.T) {
	t.Parallel()
	if !fixture.IsRoot(t) {
		return
	}
	s := server.Start(t, fixture.RAMDisk(t, 64))
	if !strings.Contains(s.Log(), "almost full") {
		t.Errorf("the log does not say that the disk is full:\n%s", s.Log())
	}
	s.SignIn().Call(http.MethodGet, "/orgs", nil, nil)
}

// A disk that fills up before the server notices stops it from keeping more,
// and loses nothing.
func TestDiskFillsAtOnce(t *testing.T) {
	t.Parallel()
	if !fixture.IsRoot(t) {
		return
	}
	w := newWorld(t, fixture.RAMDisk(t, 400), seed(t))
	w.castSmall(16 << 10)
	for range 3 {
		w.gather() // or the absent subscriber's queue may be full from the earlier rounds, and refuse everything
		l, wait := w.begin(0)
		l.stopping.Store(true)
		b := w.bystander()
		w.until(l, fixture.Timeout, l.more(100+w.rng.Int64N(300)))
		free := fixture.Fill(t, w.Dir, 0)
		w.until(l, fixture.Timeout, func() error {
			if log := l.log.String(); !strings.Contains(log, "has failed") && !strings.Contains(log, "almost full") {
				return errors.New("the log does not say that the disk is full")
			}
			return nil
		})
		if strings.Contains(l.log.String(), "has failed") {
			w.awaitFailure(l)
		} else {
			b.check(l)
			l.kill()
		}
		wait()
		free()
		w.check(l)
	}
	w.finish()
	w.report(3)
}

// A bystander has a session that needs no disk.
type bystander struct {
	w *world
	c *fixture.Wire
}

func (w *world) bystander() bystander {
	w.T.Helper()
	c, ack := w.Raw(w.Someone("bystander"), mqtt.V311, true, 0)
	if ack == nil || ack.Code != mqtt.Success {
		w.T.Fatalf("a volatile session: %+v", ack)
	}
	c.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "free"}}})
	if _, ok := c.Next().(*mqtt.Suback); !ok {
		w.T.Fatal("a volatile session: no SUBACK")
	}
	return bystander{w, c}
}

// check checks that what needs no disk goes on.
func (b bystander) check(l *life) {
	b.w.T.Helper()
	defer b.c.Close()
	b.c.Write(&mqtt.Publish{Topic: []byte("free")})
	if !b.c.Gets("free") {
		b.w.T.Errorf("volatile traffic is stopped by the disk:\n%s", l.tail())
	}
	c, ack := b.w.Raw(b.w.Someone("newcomer"), mqtt.V5, true, 0)
	defer c.Close()
	if ack == nil || ack.Code != mqtt.Success {
		b.w.T.Errorf("a new volatile session: %+v", ack)
	}
}

// awaitFailure checks that a server whose store has failed ends by itself, so that its service manager starts it again.
func (w *world) awaitFailure(l *life) {
	w.T.Helper()
	select {
	case <-l.exited:
	case <-time.After(fixture.Timeout):
		w.T.Fatalf("the server stays up with a failed store:\n%s", l.tail())
	}
	if status := l.cmd.ProcessState.ExitCode(); status != 1 {
		w.T.Errorf("the server ended with status %d:\n%s", status, l.tail())
	}
}

// check looks for a panic in the log of a server whose errors are expected.
func (w *world) check(l *life) {
	w.T.Helper()
	if strings.Contains(l.log.String(), "goroutine ") {
		w.T.Errorf("the server panicked:\n%s", l.tail())
	}
	w.verdict()
}

// A disk that turns read-only stops the server from keeping more, and loses
// nothing.
func TestDiskTurnsReadOnly(t *testing.T) {
	if !fixture.IsRoot(t) {
		return
	}
	d := newDisk(t, 400)
	w := newWorld(t, d.data(), seed(t))
	w.castSmall(0)
	w.gather()
	for range 2 {
		l, wait := w.begin(0)
		l.stopping.Store(true)
		w.until(l, fixture.Timeout, l.more(100+w.rng.Int64N(300)))
		// Nothing may be under way: the kernel says that a sync succeeded if the
		// journal is aborted at the wrong moment, which no program can help.
		l.phase.Store(draining)
		w.until(l, fixture.Timeout, w.quiet)
		fixture.Run(t, "mount", "-o", "remount,abort", d.path) // what ext4 does after an error of the disk
		l.phase.Store(loading)
		w.until(l, fixture.Timeout, func() error {
			if !strings.Contains(l.log.String(), "has failed") {
				return errors.New("the log does not say that the disk has failed")
			}
			return nil
		})
		w.awaitFailure(l)
		wait()
		w.check(l)
		d.again()
	}
	w.finish()
	w.report(2)
}

// Writes that fail, whatever the reason, are not acknowledged. This needs no
// rights: a limit on the size of files makes them fail.
func TestWritesFail(t *testing.T) {
	t.Parallel()
	w := newWorld(t, filepath.Join(t.TempDir(), "data"), seed(t))
	w.castSmall(4 << 10)
	w.gather()
	for range 3 {
		l, wait := w.begin(0)
		l.stopping.Store(true)
		w.until(l, fixture.Timeout, l.more(100+w.rng.Int64N(300)))
		limit := unix.Rlimit{Cur: 128 << 10, Max: unix.RLIM_INFINITY}
		if err := unix.Prlimit(l.cmd.Process.Pid, unix.RLIMIT_FSIZE, &limit, nil); err != nil {
			t.Fatal(err)
		}
		w.until(l, fixture.Timeout, func() error {
			if !strings.Contains(l.log.String(), "has failed") {
				return errors.New("the log does not say that the store has failed")
			}
			return nil
		})
		w.awaitFailure(l)
		wait()
		w.check(l)
	}
	w.finish()
	w.report(3)
}

// more returns a condition: n more acknowledgements.
func (l *life) more(n int64) func() error {
	n += l.acks.Load()
	return func() error {
		if have := l.acks.Load(); have < n {
			return fmt.Errorf("%d acknowledgements, want %d", have, n)
		}
		return nil
	}
}
