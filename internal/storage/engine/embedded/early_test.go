package embedded_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

func readAll(t *testing.T, s engine.Session, after engine.Offset) []engine.Entry {
	t.Helper()
	entries, err := s.Read(t.Context(), after, make([]engine.Entry, 0, 1000))
	require.OK(t, err)
	return entries
}

// connectBackEnd returns a client's session that has had and acknowledged its first message.
func (e *recordedEngine) connectBackEnd() engine.Session {
	s := claim(e.t, e.Engine, "back end", time.Hour, new(quiet))
	subscribe(e.t, s, "#", 2)
	e.send("a", "1", true)
	e.wantAcked(0, 1)
	s.Ack(readAll(e.t, s, 0)[0].Offset)
	time.Sleep(engine.PacedDelay)
	synctest.Wait()
	return s
}

func TestConnectedClientReadsBeforeTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		e := openRecorded(t, fs)
		s := e.connectBackEnd()
		e.send("a", "2", true)
		e.send("a", "3", true)
		early := readAll(t, s, 1)
		if len(early) != 2 {
			t.Fatalf("the client can read %d of 2 messages", len(early))
		}
		s.Ack(early[0].Offset)
		e.wantAcked(engine.PacedDelay-time.Millisecond, 1) // neither the messages nor the acknowledgement cause a commit
		e.wantAcked(time.Millisecond, 3)
		e.send("a", "lost", true)
		lost := readAll(t, s, early[1].Offset)[0]

		e = openRecorded(t, fs.CrashClone(vfs.CrashCloneCfg{}))
		s = claim(t, e.Engine, "back end", time.Hour, new(quiet))
		e.send("a", "4", false)
		if got := payloads(t, s); !slices.Equal(got, []string{"3", "4"}) {
			t.Errorf("after a power cut the client gets %v", got)
		}
		if after := readAll(t, s, 0); after[0].Offset != early[1].Offset || after[1].Offset <= lost.Offset {
			t.Errorf("offsets %d and %d follow %d and %d", after[0].Offset, after[1].Offset, early[1].Offset, lost.Offset)
		}
	})
}

func TestQoS2IsCommittedBeforeAClientReadsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openRecorded(t, vfs.NewMem())
		e.connectBackEnd()
		m := msg(t, "a", "2", 2)
		m.Paced = true
		e.Publish(t.Context(), m, func(error) { e.acked.Add(1) })
		e.wantAcked(0, 2)
	})
}

func TestClientThatLeavesKeepsItsOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		e := openRecorded(t, fs)
		require.OK(t, e.connectBackEnd().Close(t.Context(), engine.Close{Expiry: time.Hour}))
		e = openRecorded(t, fs.CrashClone(vfs.CrashCloneCfg{}))
		e.send("a", "2", true)
		e.wantAcked(engine.PacedDelay-time.Millisecond, 0) // an offline session holds nobody up
		if got := readAll(t, claim(t, e.Engine, "back end", time.Hour, new(quiet)), 0); len(got) != 1 || got[0].Offset != 2 {
			t.Errorf("the queue has %+v, want offset 2", got)
		}
	})
}

// An earlyReader is a persistent session in TestEarlyEntriesUnderPowerCuts.
type earlyReader struct {
	quiet
	world       *earlyWorld
	name, group string
	qos         byte
	session     engine.Session // nil: it is not connected
	woken       atomic.Bool
	after       engine.Offset
	open        map[engine.Offset]int // read on this connection, and not acknowledged
	ever        map[engine.Offset]int // the message that each offset has stood for
	last        int                   // read on this connection
}

func (r *earlyReader) Wake() { r.woken.Store(true) }

// Take implements engine.Taker. It takes entries only while the test waits, and not all of them.
func (r *earlyReader) Take(e engine.Entry) bool {
	w := r.world
	if !w.publishing.Load() || e.Offset != r.after+1 || e.Offset%4 == 0 {
		return false
	}
	w.note(r, e)
	w.taken++
	return true
}

// An earlyWorld numbers its messages, and knows who has seen and finished them.
type earlyWorld struct {
	t       *testing.T
	random  *rand.Rand
	fs      *vfs.MemFS
	e       *recordedEngine
	readers []*earlyReader
	sent    int
	seen    map[string]bool // by subscriber and message
	done    map[string]bool // likewise: acknowledged by the subscriber

	publishing atomic.Bool // the test waits for one message, and touches no reader
	taken      int

	mu    sync.Mutex // guards acked
	acked []int
}

func (r *earlyReader) key(message int) string {
	if r.group != "" {
		return fmt.Sprint(r.group, " ", message)
	}
	return fmt.Sprint(r.name, " ", message)
}

func (w *earlyWorld) connect(r *earlyReader) {
	r.session = claim(w.t, w.e.Engine, r.name, time.Hour, r)
	r.after, r.last, r.open = 0, 0, map[engine.Offset]int{}
	all, _ := topic.ParseFilter("#")
	if _, err := r.session.Subscribe(w.t.Context(), []engine.Subscription{{Filter: all, Group: r.group, QoS: r.qos}}); err != nil {
		w.t.Fatal(err)
	}
	w.read(r)
}

func (w *earlyWorld) read(r *earlyReader) {
	r.woken.Store(false)
	for _, e := range readAll(w.t, r.session, r.after) {
		w.note(r, e)
	}
}

func (w *earlyWorld) note(r *earlyReader, e engine.Entry) {
	number, _ := strconv.Atoi(string(e.Message.Payload))
	if before, used := r.ever[e.Offset]; used && before != number || number <= r.last {
		w.t.Errorf("%s reads message %d after %d, at offset %d, which stood for %d", r.name, number, r.last, e.Offset, before)
	}
	r.after, r.last = e.Offset, number
	r.ever[e.Offset], r.open[e.Offset], w.seen[r.key(number)] = number, number, true
}

// publish also checks that connected clients get the message without any time passing.
func (w *earlyWorld) publish() {
	w.sent++
	number := w.sent
	m := msg(w.t, "a", fmt.Sprint(number), 1)
	m.Paced, m.Retain = w.random.IntN(20) > 0, w.random.IntN(5) == 0
	if w.random.IntN(15) == 0 {
		m.QoS = 2
	}
	if w.random.IntN(5) == 0 {
		m.Expires = time.Now().Add(time.Hour)
	}
	hurried := w.random.IntN(3) == 0 // then it may meet a commit, and so may the next step
	if !hurried {
		synctest.Wait()
		w.publishing.Store(true)
	}
	w.e.Publish(w.t.Context(), m, func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil {
			w.acked = append(w.acked, number)
		}
	})
	if hurried {
		return
	}
	synctest.Wait()
	w.publishing.Store(false)
	for _, r := range w.readers {
		if r.session != nil && r.woken.Load() {
			w.read(r)
		}
	}
	for _, r := range w.readers {
		if r.session != nil && r.group == "" && !w.seen[r.key(number)] {
			w.t.Fatalf("%s has to wait for message %d", r.name, number)
		}
	}
}

func (w *earlyWorld) acknowledge(r *earlyReader, percent int) {
	for _, offset := range slices.Sorted(maps.Keys(r.open)) {
		if w.random.IntN(100) < percent {
			r.session.Ack(offset)
			w.done[r.key(r.open[offset])] = true
			delete(r.open, offset)
		}
	}
}

func (w *earlyWorld) cutPower() {
	synctest.Wait()
	w.fs = w.fs.CrashClone(vfs.CrashCloneCfg{})
	w.mu.Lock()
	acked := slices.Clone(w.acked)
	w.mu.Unlock()
	_ = w.e.Close() // what it still acknowledges is not on the disk that goes on
	w.acked = acked
	require.OK(w.t, embedded.CheckStore(w.fs, "data"))
	w.e = openRecorded(w.t, w.fs)
	for _, r := range w.readers {
		r.session = nil
	}
}

func (w *earlyWorld) step() {
	r := w.readers[w.random.IntN(len(w.readers))]
	switch n := w.random.IntN(100); {
	case r.session == nil || n < 1:
		w.connect(r)
	case n < 2:
		require.OK(w.t, r.session.Close(w.t.Context(), engine.Close{Expiry: time.Hour}))
		r.session = nil
	case n < 3:
		w.cutPower()
	case n < 45:
		w.publish()
	case n < 85:
		w.acknowledge(r, 70)
	default:
		time.Sleep(time.Duration(w.random.IntN(60)) * time.Millisecond)
	}
}

func TestEarlyEntriesUnderPowerCuts(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			w := &earlyWorld{t: t, random: rand.New(rand.NewPCG(seed, 0)), fs: vfs.NewCrashableMem(), seen: map[string]bool{}, done: map[string]bool{}}
			w.e = openRecorded(t, w.fs)
			w.readers = []*earlyReader{{name: "one", qos: 1}, {name: "two", qos: 2}, {name: "a", group: "g", qos: 1}, {name: "b", group: "g", qos: 1}}
			for _, r := range w.readers {
				r.world, r.ever = w, map[engine.Offset]int{}
				w.connect(r)
			}
			for range 500 {
				w.step()
			}
			if w.taken == 0 {
				t.Error("no entry was offered and taken")
			}
			w.cutPower()
			for _, r := range w.readers {
				w.connect(r)
				w.acknowledge(r, 100)
			}
			for _, r := range w.readers {
				for _, number := range w.acked {
					if !w.done[r.key(number)] {
						t.Fatalf("seed %d: message %d was acknowledged, and is lost for %s", seed, number, r.name)
					}
				}
			}
		})
	}
}
