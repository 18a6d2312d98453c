package embedded_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// A recordedEngine has a session of the server that queues every message.
type recordedEngine struct {
	*embedded.Engine
	t        *testing.T
	recorder engine.Session
	acked    atomic.Int64
}

func openRecorded(t *testing.T, fs vfs.FS) *recordedEngine {
	o := options(fs)
	o.Limits = embedded.Limits{}
	e, err := embedded.Open(t.Context(), o)
	require.OK(t, err)
	t.Cleanup(func() { _ = e.Close() })
	own := id("recorder")
	own.Owner.Kind = auth.System
	claimed, err := e.Claim(t.Context(), engine.Claim{ID: own, Expiry: engine.Forever, Sink: new(quiet)})
	require.OK(t, err)
	subscribe(t, claimed.Session, "#", 1)
	return &recordedEngine{Engine: e, t: t, recorder: claimed.Session}
}

// send returns when the engine has done all that it does without waiting for a timer.
func (e *recordedEngine) send(name, payload string, paced bool) {
	m := msg(e.t, name, payload, 1)
	m.Paced = paced
	e.Publish(e.t.Context(), m, func(err error) {
		if err != nil {
			e.t.Error(err)
		}
		e.acked.Add(1)
	})
	synctest.Wait()
}

func (e *recordedEngine) wantAcked(after time.Duration, want int64) {
	e.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := e.acked.Load(); got != want {
		e.t.Fatalf("%d messages are acknowledged, want %d", got, want)
	}
}

func TestPacedMessagesShareACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, live := openRecorded(t, vfs.NewMem()), new(quiet)
		subscribe(t, claim(t, e.Engine, "live", 0, live), "#", 1)
		e.send("a", "1", true)
		if live.delivered.Load() != 1 {
			t.Error("a live subscriber waits for the commit")
		}
		e.wantAcked(engine.PacedDelay-time.Millisecond, 0)
		e.send("b", "2", true) // it does not prolong the first one's wait
		e.wantAcked(0, 0)
		e.wantAcked(time.Millisecond, 2)
	})
}

func TestNobodyElseWaitsForPacedMessages(t *testing.T) {
	for name, next := range map[string]func(*recordedEngine){
		"a publisher that waits": func(e *recordedEngine) { e.send("a", "2", false) },
		"a client's queue":       func(e *recordedEngine) { e.send("command", "2", true) },
		"many bytes":             func(e *recordedEngine) { e.send("a", strings.Repeat("2", 5<<20), true) },
		"a new connection": func(e *recordedEngine) {
			e.send("a", "2", true)
			claim(e.t, e.Engine, "new", time.Hour, new(quiet))
		},
		"a stop": func(e *recordedEngine) {
			e.send("a", "2", true)
			if err := e.Close(); err != nil {
				e.t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, began := openRecorded(t, vfs.NewMem()), time.Now()
				subscribe(t, claim(t, e.Engine, "device", time.Hour, new(quiet)), "command", 1)
				e.send("a", "1", true)
				next(e)
				e.wantAcked(0, 2)
				if waited := time.Since(began); waited != 0 {
					t.Errorf("it waited for %v", waited)
				}
			})
		})
	}
}

// The reader of QoS 0 asks for the queue before each batch, and clean sessions come and go all the time.
func TestNothingCommitsForThoseWhoDoNotWait(t *testing.T) {
	for name, next := range map[string]func(*recordedEngine){
		"a clean session":                      func(e *recordedEngine) { subscribe(e.t, claim(e.t, e.Engine, "clean", 0, new(quiet)), "#", 1) },
		"a part of the server that catches up": func(e *recordedEngine) { e.recorder.Forget(0, func(error) {}) },
		"a retained message with QoS 0": func(e *recordedEngine) {
			m := msg(e.t, "state", "on", 0)
			m.Retain = true
			e.Publish(e.t.Context(), m, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := openRecorded(t, vfs.NewMem())
				e.send("a", "1", true)
				next(e)
				e.wantAcked(engine.PacedDelay-time.Millisecond, 0)
				e.wantAcked(time.Millisecond, 1)
			})
		})
	}
}

func TestPacedQoS2SharesBothCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openRecorded(t, vfs.NewMem())
		device, m := claim(t, e.Engine, "device", time.Hour, new(quiet)), msg(t, "a", "1", 2)
		m.Paced = true
		count := func(error) { e.acked.Add(1) }
		device.Publish(t.Context(), m, 7, count)
		e.wantAcked(engine.PacedDelay-time.Millisecond, 0)
		e.wantAcked(time.Millisecond, 1)
		device.Forget(7, count)
		e.wantAcked(engine.PacedDelay-time.Millisecond, 1)
		e.wantAcked(time.Millisecond, 2)

		// A connected client gets such a message only after the commit.
		subscribe(t, claim(t, e.Engine, "live", 0, new(quiet)), "#", 2)
		device.Publish(t.Context(), m, 8, count)
		e.wantAcked(0, 3)
	})
}

func TestPowerCutKeepsAcknowledgedPacedMessages(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random, fs := rand.New(rand.NewPCG(seed, 0)), vfs.NewCrashableMem()
			e := openRecorded(t, fs)
			var sent []string
			for i := range 20 + random.IntN(30) {
				time.Sleep(time.Duration(random.IntN(60)) * time.Millisecond)
				sent = append(sent, fmt.Sprint(i))
				e.send("a", sent[i], random.IntN(10) > 0)
			}
			acked := sent[:e.acked.Load()]
			kept := payloads(t, openRecorded(t, fs.CrashClone(vfs.CrashCloneCfg{})).recorder)
			if len(acked) == 0 || !slices.Equal(kept, acked) {
				t.Errorf("seed %d: kept %v, acknowledged %v", seed, kept, acked)
			}
		})
	}
}

func TestRetainedQoS0IsSyncedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		e, m := openRecorded(t, fs), msg(t, "state", "on", 0)
		m.Retain = true
		e.Publish(t.Context(), m, nil)
		e.wantAcked(2*time.Second, 0)
		all, _ := topic.ParseFilter("#")
		kept := 0
		for _, err := range openRecorded(t, fs.CrashClone(vfs.CrashCloneCfg{})).Retained(t.Context(), "a", all) {
			require.OK(t, err)
			kept++
		}
		if kept != 1 {
			t.Errorf("after a power cut, %d messages are retained", kept)
		}
	})
}

// Nobody waits for the sync of a clean session's will, or of its removal. On a quiet server no other sync would follow.
func TestWillsAreSyncedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		e := openRecorded(t, fs)
		wantAfterPowerCut := func(want int) {
			t.Helper()
			e.wantAcked(2*time.Second, 0)
			kept := 0
			for _, err := range openRecorded(t, fs.CrashClone(vfs.CrashCloneCfg{})).Wills(t.Context()) {
				require.OK(t, err)
				kept++
			}
			if kept != want {
				t.Errorf("after a power cut, there are %d wills, want %d", kept, want)
			}
		}
		will := &engine.Will{Message: *msg(t, "state", "offline", 1)}
		claimed, err := e.Claim(t.Context(), engine.Claim{ID: id("plug"), Sink: new(quiet), Will: will})
		require.OK(t, err)
		wantAfterPowerCut(1)
		require.OK(t, claimed.Session.Close(t.Context(), engine.Close{}))
		wantAfterPowerCut(0)
	})
}
