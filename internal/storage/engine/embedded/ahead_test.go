package embedded_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// away has n messages queued for a session that nobody holds. Each seventh
// expires after a minute.
func away(t *testing.T, e *embedded.Engine, n int, now time.Time) {
	t.Helper()
	s := claim(t, e, "away", time.Hour, &quiet{})
	subscribe(t, s, "t", 1)
	if err := s.Close(context.Background(), engine.Close{Expiry: engine.Forever}); err != nil {
		t.Fatal(err)
	}
	for i := 1; i <= n; i++ {
		m := msg(t, "t", fmt.Sprint(i), 1)
		if i%7 == 0 {
			m.Expires = now.Add(time.Minute)
		}
		if err := publishWait(e, m); err != nil {
			t.Fatal(err)
		}
	}
}

// chunk reads some entries, and checks that each is the message of its place.
func chunk(t *testing.T, s engine.Session, after engine.Offset, n int) []engine.Entry {
	t.Helper()
	got, err := s.Read(context.Background(), after, make([]engine.Entry, 0, n))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range got {
		if want := fmt.Sprint(e.Offset); e.Offset <= after || string(e.Message.Payload) != want {
			t.Fatalf("after %d: entry %d is %q", after, e.Offset, e.Message.Payload)
		}
		after = e.Offset
	}
	return got
}

// A long queue is read piece by piece: in order, nothing twice, nothing that has
// expired since it was read from disk, and again from the beginning by the next
// holder.
func TestLongQueueByPieces(t *testing.T) {
	const n, piece = 700, 10
	start := time.Now()
	var passed atomic.Int64
	o := options(vfs.NewMem())
	o.Limits.Queue = n
	o.Now = func() time.Time { return start.Add(time.Duration(passed.Load())) }
	e := open(t, o)
	defer e.Close()
	away(t, e, n, start)

	first := claim(t, e, "away", time.Hour, &quiet{})
	var after engine.Offset
	for after < 100 {
		got := chunk(t, first, after, piece)
		if len(got) != piece || got[0].Offset != after+1 || got[0].Sent {
			t.Fatalf("after %d: %d entries, the first %+v", after, len(got), got[0])
		}
		after = got[piece-1].Offset
	}
	for o := engine.Offset(1); o <= 50; o++ {
		first.Ack(o)
	}
	if again := chunk(t, first, 60, piece); again[0].Offset != 61 || !again[0].Sent {
		t.Errorf("read again: %+v", again[0])
	}

	second := claim(t, e, "away", time.Hour, &quiet{})
	if _, err := first.Read(context.Background(), after, make([]engine.Entry, 0, piece)); !errors.Is(err, engine.ErrLost) {
		t.Errorf("the former holder reads on: %v", err)
	}
	want := engine.Offset(51)
	for after = 0; ; {
		got := chunk(t, second, after, piece)
		if len(got) == 0 {
			break
		}
		for _, g := range got {
			if want > 200 && want%7 == 0 {
				want++ // it expired, though it may have been read from disk before
			}
			if g.Offset != want || g.Sent != (want <= 100) {
				t.Fatalf("entry %d, sent %v; want %d", g.Offset, g.Sent, want)
			}
			want++
			second.Ack(g.Offset)
		}
		if after = got[len(got)-1].Offset; after == 200 {
			passed.Store(int64(time.Hour))
		}
	}
	if want != n { // the last one has expired
		t.Errorf("read up to %d", want-1)
	}
	subscribe(t, second, "other", 1) // the loop has done all before it then
	if s, err := e.StatsIn(context.Background(), 0, auth.Principal{Org: "a"}); err != nil || s.Queued != 0 || s.QueuedBytes != 0 {
		t.Errorf("left in the queue: %+v, %v", s, err)
	}
	if n := e.Recent(); n != 0 {
		t.Errorf("%d bytes are counted as in memory", n)
	}
}

// fragile opens nothing that ends with "300".
type fragile struct{ embedded.Sealer }

func (s fragile) Open(dst, sealed, additional []byte) ([]byte, error) {
	b, err := s.Sealer.Open(dst, sealed, additional)
	if bytes.HasSuffix(b, []byte("300")) {
		return nil, errors.New("damaged")
	}
	return b, err
}

// What comes before a damaged entry is still delivered, then there is an error.
func TestLongQueueWithDamage(t *testing.T) {
	o := options(vfs.NewMem())
	o.Limits.Queue = 400
	inner := o.Sealer
	o.Sealer = func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) {
		s, err := inner(ctx, org)
		return fragile{s}, err
	}
	e := open(t, o)
	defer e.Close()
	away(t, e, 400, time.Now())
	s := claim(t, e, "away", time.Hour, &quiet{})
	var after engine.Offset
	for {
		got, err := s.Read(context.Background(), after, make([]engine.Entry, 0, 32))
		if len(got) > 0 {
			after = got[len(got)-1].Offset
		}
		if err != nil {
			break
		}
		if len(got) == 0 {
			t.Fatal("the damaged entry was passed over")
		}
	}
	if after != 299 {
		t.Errorf("read up to %d, not to the damaged entry", after)
	}
}
