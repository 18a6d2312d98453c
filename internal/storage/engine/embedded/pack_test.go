package embedded_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// publishTogether has n messages queued, as many as possible with one batch.
func publishTogether(t *testing.T, e *embedded.Engine, n, size int) {
	t.Helper()
	done := make(chan error, n)
	for i := 1; i <= n; i++ {
		e.Publish(context.Background(), msg(t, "t", fmt.Sprintf("%d %s", i, strings.Repeat("x", size)), 1), func(err error) { done <- err })
	}
	for range n {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

// all reads what the queue of a session holds.
func all(t *testing.T, s engine.Session) (found []engine.Offset) {
	t.Helper()
	var after engine.Offset
	for {
		got, err := s.Read(context.Background(), after, make([]engine.Entry, 0, 50))
		if err != nil {
			t.Fatal(err)
		}
		if len(got) == 0 {
			return found
		}
		for _, g := range got {
			if after = g.Offset; !strings.HasPrefix(string(g.Message.Payload), fmt.Sprint(g.Offset, " ")) {
				t.Fatalf("entry %d is %.10q", g.Offset, g.Message.Payload)
			}
			found = append(found, after)
		}
	}
}

// Who acknowledges nearly all, but not in order, has what is left and nothing else, whoever
// reads it and after a crash as well. And the store gives back the room of the rest.
func TestGaps(t *testing.T) {
	const n, size, every = 2000, 300, 40
	disk := vfs.NewCrashableMem()
	o := options(disk)
	o.Limits.Queue = n
	e := open(t, o)
	s := claim(t, e, "away", time.Hour, &quiet{})
	subscribe(t, s, "t", 1)
	if err := s.Close(context.Background(), engine.Close{Expiry: time.Hour}); err != nil {
		t.Fatal(err)
	}
	publishTogether(t, e, n, size)
	full := embedded.QueueSize(t, disk, "data")

	s = claim(t, e, "away", time.Hour, &quiet{})
	if found := all(t, s); len(found) != n {
		t.Fatalf("read %d of %d", len(found), n)
	}
	for o := engine.Offset(n); o > 0; o-- {
		if o%every != 0 {
			s.Ack(o)
		}
	}
	check := func(who string, s engine.Session) {
		t.Helper()
		found := all(t, s)
		if len(found) != n/every {
			t.Fatalf("%s finds %d entries: %v", who, len(found), found)
		}
		for i, o := range found {
			if o != engine.Offset(i+1)*every {
				t.Fatalf("%s finds %v", who, found)
			}
		}
	}
	check("the next holder", claim(t, e, "away", time.Hour, &quiet{}))
	if left := embedded.QueueSize(t, disk, "data"); left > full/4 {
		t.Errorf("%d bytes of %d are there still, for one of %d messages", left, full, every)
	}
	after := disk.CrashClone(vfs.CrashCloneCfg{})
	if err := embedded.CheckStore(after.CrashClone(vfs.CrashCloneCfg{}), "data"); err != nil {
		t.Error(err)
	}
	o.FS = after
	again := open(t, o)
	defer again.Close()
	s = claim(t, again, "away", time.Hour, &quiet{})
	check("who comes after the crash", s)
	for i := range engine.Offset(n / every) {
		s.Ack((i + 1) * every)
	}
	subscribe(t, s, "other", 1) // all before it is done then
	if left := embedded.QueueSize(t, after, "data"); left != 0 {
		t.Errorf("%d bytes are left of an empty queue", left)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}
