package destinationtest

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
)

// contract runs the tests that every destination must pass.
func contract(t *testing.T, newFixture func(*testing.T) fixture) {
	tests := map[string]func(*testing.T, fixture){
		"delivers": delivers, "rejects": rejects, "keeps rejections": keepsRejections, "fences": fences, "late commit": lateCommit,
		"hanging open": hangingOpen, "refused address": refusedAddress, "unknown authority": unknownAuthority, "wrong secret": wrongSecret,
		"cut request":     faultAtEveryStep(faultproxy.Requests, false),
		"cut reply":       faultAtEveryStep(faultproxy.Replies, false),
		"hanging request": faultAtEveryStep(faultproxy.Requests, true),
		"hanging reply":   faultAtEveryStep(faultproxy.Replies, true),
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newFixture(t))
		})
	}
}

func (f fixture) wantPosition(want destination.Position) {
	f.t.Helper()
	if !f.kind.Transactional {
		want = destination.Position{}
	}
	if _, got := f.open(); got != want {
		f.t.Fatalf("the position is %+v, want %+v", got, want)
	}
}

func delivers(t *testing.T, f fixture) {
	require.OK(t, f.kind.Check(f.config))
	f.wantPosition(destination.Position{})
	slow, proxy := f.through()
	proxy.Delay(time.Millisecond)
	d, _ := slow.open()
	f.write(d, 1, message(1))
	f.write(d, 1000, messages(2, 1000)...)
	f.write(d, 1001) // a condition has left everything out
	f.write(d, 1002, message(1002))
	last := destination.Position{Epoch: `it's "restored"`, Offset: 1<<64 - 1, Retried: 7}
	require.OK(t, d.Write(limited(t), destination.Batch{Upto: last}))
	f.holds(append(messages(1, 1000), message(1002))...)
	f.wantPosition(last)

	f.config.Route = uniqueName()
	f.wantPosition(destination.Position{})
}

func rejects(t *testing.T, f fixture) {
	if f.spoil == nil {
		t.Skip("this destination takes every message")
	}
	d, _ := f.open()
	f.write(d, 1, message(1))
	good := messages(1, 1)
	batch := messages(2, 40)
	bad := []int{0, 17, 18, 38}
	for i := range batch {
		if slices.Contains(bad, i) {
			f.spoil(&batch[i])
		} else {
			good = append(good, batch[i])
		}
	}
	reasons := f.write(d, 40, batch...)
	if len(reasons) != len(bad) || slices.ContainsFunc(bad, func(i int) bool { return reasons[i] == "" }) {
		t.Errorf("rejected %v, want %v", reasons, bad)
	}
	if reasons := f.write(d, 41, batch[0], batch[17]); len(reasons) != 2 {
		t.Errorf("of a batch without a good message, rejected %v", reasons)
	}
	f.holds(good...)
	f.wantPosition(at(41))
}

// The position must not pass a rejection that the route has not stored.
func keepsRejections(t *testing.T, f fixture) {
	if f.spoil == nil {
		t.Skip("this destination takes every message")
	}
	d, _ := f.open()
	f.write(d, 1, message(1))
	batch := messages(2, 3)
	f.spoil(&batch[1])
	full := errs.E(errs.Unavailable, "the disk is full")
	err := d.Write(limited(t), destination.Batch{Messages: batch, Upto: at(3), Reject: func(context.Context, []destination.Rejection) error { return full }})
	if !errors.Is(err, full) {
		t.Fatalf("got %v, want the error of Reject", err)
	}
	f.close(d)
	f.wantPosition(at(1))
	if f.kind.Transactional {
		f.holds(message(1))
	}
}

// A former leader does not know that it has a successor.
func fences(t *testing.T, f fixture) {
	if !f.kind.Transactional {
		t.Skip("this destination has no transactions")
	}
	former, _ := f.open()
	f.write(former, 5, messages(1, 5)...)
	successor, _ := f.open()
	f.write(successor, 10, messages(6, 10)...)
	f.wantError(former.Write(limited(t), destination.Batch{Messages: messages(6, 10), Upto: at(10)}), "taken over")
	f.write(successor, 15, messages(11, 15)...)
	f.holds(messages(1, 15)...)
}

// A commit is on its way while the successor starts, and arrives after that has sent the same messages.
func lateCommit(t *testing.T, f fixture) {
	if !f.kind.Transactional {
		t.Skip("this destination has no transactions")
	}
	batch := messages(1, 6)
	f.spoil(&batch[5])
	for step := 1; ; step++ {
		f.config.Route = uniqueName()
		before := len(f.arrived())
		slow, proxy := f.through()
		former, _ := slow.open()
		ctx, cancel := context.WithCancel(limited(t))
		err := former.Write(ctx, destination.Batch{Messages: batch, Upto: at(6), Reject: func(context.Context, []destination.Rejection) error {
			// Only the steps of the commit follow.
			proxy.Before(step, faultproxy.Requests, func() {
				proxy.Hang()
				cancel()
			})
			return nil
		}})
		cancel()
		if err == nil {
			if step == 1 {
				t.Fatal("nothing was sent after Reject")
			}
			return
		}
		f.close(former)
		successor, position := f.open()
		if position != (destination.Position{}) {
			t.Fatalf("the position is %+v before the commit has arrived", position)
		}
		f.write(successor, 7, append(batch[:5:5], message(7))...)
		proxy.Resume()
		proxy.Drain()
		f.wantPosition(at(7))
		if got := len(f.arrived()) - before; got != 6 {
			t.Fatalf("step %d: %d messages arrived, want 6", step, got)
		}
	}
}

// faultAtEveryStep breaks the first, the second and every further piece of a Write, and recovers as a route does.
// What hangs arrives after the recovery.
func faultAtEveryStep(direction faultproxy.Direction, hang bool) func(*testing.T, fixture) {
	return func(t *testing.T, f fixture) {
		const size = 10
		for step := 1; step < 100; step++ {
			last := step * size
			batch := messages(last-size+1, last)
			faulty, proxy := f.through()
			d, _ := faulty.open()
			ctx, cancel := context.WithCancel(limited(t))
			var struck atomic.Bool
			proxy.Before(step, direction, func() {
				struck.Store(true)
				if hang {
					proxy.Hang()
					cancel() // as the route's time limit would
				} else {
					proxy.Cut()
				}
			})
			err := d.Write(ctx, destination.Batch{Messages: batch, Upto: at(last)})
			cancel()
			wasStruck := struck.Load()
			f.close(d)
			t.Logf("step %d: the write ends with %v", step, err)
			if err != nil {
				f.wantError(err, "")
				successor, position := f.open()
				t.Logf("its successor finds the position %d", position.Offset)
				if position != at(last) {
					f.write(successor, last, batch...)
				}
				f.close(successor)
			}
			proxy.Resume()
			proxy.Drain()
			f.wantPosition(at(last))
			if !wasStruck {
				if step == 1 || err != nil {
					t.Fatalf("step %d had no fault: %v", step, err)
				}
				f.holds(messages(1, last)...)
				return
			}
		}
		t.Fatal("a Write has no end of steps")
	}
}

func hangingOpen(t *testing.T, f fixture) {
	f, proxy := f.through()
	ctx, cancel := context.WithCancel(limited(t))
	defer cancel()
	proxy.Before(1, faultproxy.Replies, func() {
		proxy.Hang()
		cancel()
	})
	d := f.kind.New(f.config)
	_, err := d.Open(ctx)
	f.wantError(err, "did not answer in time")
	f.close(d)
}

func refusedAddress(_ *testing.T, f fixture) {
	f.config.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errs.E(errs.Denied, "the operator has not allowed this address")
	}
	f.failsToOpen("the operator has not allowed this address")
}

func unknownAuthority(_ *testing.T, f fixture) {
	f.config.Options.CA = ""
	f.failsToOpen("is not trusted")
}

func wrongSecret(_ *testing.T, f fixture) {
	f.config.Secret = secret.New("a-wrong-secret")
	f.failsToOpen("")
}
