package consumer_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded/embeddedtest"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

var (
	owner   = auth.Principal{Org: "ours00", Kind: auth.System, ID: "test"}
	durable = engine.Claim{ID: engine.SessionID{Owner: owner, Client: "test"}, Expiry: engine.Forever}
	filters = []string{"a"}
)

func open(t *testing.T, cfg consumer.Config, claim engine.Claim) *consumer.Consumer {
	t.Helper()
	cfg.ReadSize = 2
	if cfg.BufferBytes == 0 {
		cfg.BufferBytes = 1 << 20
	}
	if cfg.Report == nil {
		cfg.Report = func(err error) { t.Error(err) }
	}
	c := consumer.New(cfg)
	require.OK(t, c.Open(t.Context(), claim, filters))
	t.Cleanup(c.Stop)
	return c
}

// publish publishes each word of payloads.
func publish(t *testing.T, e engine.Engine, qos byte, payloads string) {
	t.Helper()
	name, err := topic.ParseName("a")
	require.OK(t, err)
	for payload := range strings.FieldsSeq(payloads) {
		done := make(chan error, 1)
		e.Publish(t.Context(), &engine.Message{Org: owner.Org, Topic: name, QoS: qos, Payload: []byte(payload)}, func(err error) { done <- err })
		require.OK(t, <-done)
	}
}

func payloads(ctx context.Context, b *consumer.Batch) (all []string) {
	for e := range b.All(ctx) {
		all = append(all, string(e.Message.Payload))
	}
	return all
}

// expect consumes all that waits, and compares it with the words of want.
func expect(t *testing.T, c *consumer.Consumer, want string) {
	t.Helper()
	var got []string
	more, err := c.Consume(t.Context(), func(ctx context.Context, b *consumer.Batch) error {
		got = append(got, payloads(ctx, b)...)
		return nil
	})
	if err != nil || more || !slices.Equal(got, strings.Fields(want)) {
		t.Fatalf("got %q, more: %v, error: %v; want %q", got, more, err, want)
	}
}

// start runs the loop, and returns the payloads that it handles.
func start(t *testing.T, c *consumer.Consumer) <-chan string {
	got := make(chan string, 100)
	c.Start(t.Context(), func(ctx context.Context) (bool, error) {
		return c.Consume(ctx, func(ctx context.Context, b *consumer.Batch) error {
			for _, payload := range payloads(ctx, b) {
				got <- payload
			}
			return nil
		})
	})
	return got
}

func TestOrder(t *testing.T) {
	for ordered, want := range map[bool]string{true: "1 2 3 4 5 6", false: "1 5 2 3 4 6"} {
		e := remotetest.Open(t)
		c := open(t, consumer.Config{Engine: e, Ordered: ordered}, durable)
		publish(t, e, 0, "1")
		publish(t, e, 1, "2 3 4")
		publish(t, e, 0, "5")
		publish(t, e, 1, "6")
		if lag, err := c.Lag(t.Context()); err != nil || lag != (consumer.Lag{Queued: 4, Buffered: 2}) {
			t.Errorf("lag %+v, %v", lag, err)
		}
		expect(t, c, want)
		expect(t, c, "")
		require.Eventually(t, 8*time.Second, "there is no lag", func() bool {
			lag, err := c.Lag(t.Context())
			return err == nil && lag == consumer.Lag{}
		})
	}
}

func TestWhatIsNotCommittedComesAgain(t *testing.T) {
	failed := errors.New("failed")
	for name, test := range map[string]struct {
		after func(*consumer.Batch) error
		rest  string
	}{
		"error":    {func(*consumer.Batch) error { return failed }, "1 2 3 4 5"},
		"in doubt": {func(b *consumer.Batch) error { b.DropBuffered(); return failed }, "2 4 5"},
		"full":     {func(*consumer.Batch) error { return nil }, "5"},
		"put back": {func(b *consumer.Batch) error { b.PutBack(2); return nil }, "3 4 5"},
	} {
		t.Run(name, func(t *testing.T) {
			e := remotetest.Open(t)
			c := open(t, consumer.Config{Engine: e, Ordered: true}, durable)
			for i := range 5 {
				publish(t, e, byte(i%2), strconv.Itoa(i+1))
			}
			more, err := c.Consume(t.Context(), func(ctx context.Context, b *consumer.Batch) error {
				for entry := range b.All(ctx) {
					if string(entry.Message.Payload) == "4" {
						break
					}
				}
				return test.after(b)
			})
			if !more && !errors.Is(err, failed) {
				t.Errorf("neither more nor the handler's error: %v", err)
			}
			expect(t, c, test.rest)
		})
	}
}

// The messages come again under the same offsets, so a handler that stored the last one can skip them.
func TestCrashBeforeTheAcknowledgement(t *testing.T) {
	store := embeddedtest.Stores(1, func(_ *testing.T, all []engine.Store) engine.Engine { return partition.New(all[0]) })(t)
	e := store.Open(t)
	c := open(t, consumer.Config{Engine: e, Ordered: true}, durable)
	publish(t, e, 1, "1 2 3")
	var position engine.Offset
	var applied, skipped []string
	apply := func(ctx context.Context, b *consumer.Batch) error {
		for entry := range b.All(ctx) {
			if entry.Offset <= position {
				skipped = append(skipped, string(entry.Message.Payload))
				continue
			}
			applied = append(applied, string(entry.Message.Payload))
			position = entry.Offset
		}
		return nil
	}
	_, err := c.Consume(t.Context(), func(ctx context.Context, b *consumer.Batch) error {
		defer store.Crash(t)
		return apply(ctx, b)
	})
	require.OK(t, err)

	e = store.Open(t)
	c = open(t, consumer.Config{Engine: e, Ordered: true}, durable)
	publish(t, e, 1, "4")
	_, err = c.Consume(t.Context(), apply)
	require.OK(t, err)
	if strings.Join(applied, "") != "1234" || strings.Join(skipped, "") != "123" {
		t.Errorf("applied %q, skipped %q", applied, skipped)
	}
}

func TestLostSessionIsReclaimed(t *testing.T) {
	e := remotetest.Open(t)
	host := remotetest.Serve(t, e)
	var c *consumer.Consumer
	reclaim := func(ctx context.Context) error { return c.Open(ctx, durable, filters) }
	c = open(t, consumer.Config{Engine: host.Client(t), Reclaim: reclaim}, durable)
	got := start(t, c)
	host.Down()
	publish(t, e, 1, "1")
	host.Recover(t)
	if payload := <-got; payload != "1" {
		t.Errorf("got %q", payload)
	}
}

func TestFullQueueEndsTheLoopAndWakesTheSupervisor(t *testing.T) {
	e, supervisor := remotetest.Open(t), consumer.NewSupervisor()
	claim := durable
	claim.Queue, claim.EndWhenFull = 2, true
	c := open(t, consumer.Config{Engine: e}, claim)
	lost := c.Done()
	go func() {
		<-lost
		supervisor.Wake()
	}()
	var reconciled atomic.Bool
	remotetest.Run(t, func(ctx context.Context) {
		reconcile := func(context.Context) error {
			reconciled.Store(errors.Is(c.Lost(), engine.ErrEnded))
			return nil
		}
		supervisor.Run(ctx, reconcile, func(err error) { t.Error(err) })
	})
	supervisor.Sync(t.Context())
	blocked, interrupted := make(chan struct{}), make(chan struct{})
	c.Start(t.Context(), func(ctx context.Context) (bool, error) {
		close(blocked)
		<-ctx.Done()
		close(interrupted)
		return false, ctx.Err()
	})
	<-blocked
	publish(t, e, 1, "1 2 3")
	<-interrupted
	require.Eventually(t, 8*time.Second, "the supervisor sees the loss", reconciled.Load)

	c.Stop()
	require.OK(t, c.Open(t.Context(), claim, filters))
	require.OK(t, c.Lost())
	publish(t, e, 1, "4")
	expect(t, c, "4")
}

func TestFullBufferCountsWhatItDrops(t *testing.T) {
	e := remotetest.Open(t)
	c := open(t, consumer.Config{Engine: e, BufferBytes: 300}, durable)
	for range 2 {
		publish(t, e, 0, "1 2 3 4 5")
		expect(t, c, "1 2")
		if skipped := c.TakeSkipped(); skipped != 3 {
			t.Errorf("%d were skipped, want 3", skipped)
		}
	}
}

func TestStopWaitsAndKeepsWhatIsUnhandled(t *testing.T) {
	e := remotetest.Open(t)
	c := open(t, consumer.Config{Engine: e, Ordered: true}, durable)
	publish(t, e, 0, "1")
	publish(t, e, 1, "2")
	handling, returned := make(chan struct{}), false
	c.Start(t.Context(), func(ctx context.Context) (bool, error) {
		return c.Consume(ctx, func(ctx context.Context, b *consumer.Batch) error {
			payloads(ctx, b)
			close(handling)
			<-ctx.Done()
			returned = true
			return ctx.Err()
		})
	})
	<-handling
	c.Stop()
	if !returned {
		t.Error("Stop did not wait for the handler")
	}
	got := start(t, c)
	if both := <-got + <-got; both != "12" {
		t.Errorf("after a new start: %q", both)
	}
}

func TestErrorsArePacedAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for failure, want := range map[error][2]int{errors.New("failed"): {3, 3}, engine.ErrClosed: {11, 0}} {
			steps, reports := 0, 0
			c := consumer.New(consumer.Config{RetryAfter: 2 * time.Second, Report: func(error) { reports++ }})
			c.Start(t.Context(), func(context.Context) (bool, error) {
				steps++
				return true, failure
			})
			time.Sleep(5*time.Second + time.Millisecond)
			c.Stop()
			if got := [2]int{steps, reports}; got != want {
				t.Errorf("%v: steps and reports are %v, want %v", failure, got, want)
			}
		}
	})
}

func TestBatchesDoNotAllocateForEachMessage(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	e := remotetest.Open(t)
	c := open(t, consumer.Config{Engine: e, Ordered: true}, durable)
	publish(t, e, 0, strings.Repeat("1 ", 2000))
	n := 0
	allocations := testing.AllocsPerRun(5, func() {
		_, err := c.Consume(t.Context(), func(ctx context.Context, b *consumer.Batch) error {
			n = 0
			for range b.All(ctx) {
				n++
			}
			b.PutBack(n)
			return nil
		})
		require.OK(t, err)
	})
	if n != 2000 || allocations > 100 {
		t.Errorf("%v allocations for %d messages", allocations, n)
	}
}
