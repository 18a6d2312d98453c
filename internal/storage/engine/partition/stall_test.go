package partition

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestUnacknowledgedMessagesStallNoOtherPartition(t *testing.T) {
	const partitions, identifiers, sent = 64, 1023, 1100
	for qos, want := range map[byte]int{1: sent + 1, 2: identifiers + 1} {
		r := newRig(t, 1, partitions)
		c := connect(r, claimOf("archive"), "site/#")
		for range sent {
			m := message(1, "busy")
			m.QoS = qos
			require.Value(0, await(func(done func(error)) { r.Publish(t.Context(), m, done) }))
		}
		got := c.read(2 * sent)
		require.Value(0, r.publish(2, "other"))
		got = append(got, c.read(10)...)
		ids := map[uint16]bool{}
		for _, e := range got {
			ids[e.PacketID] = true
		}
		if len(got) != want || len(ids) != want || string(got[want-1].Message.Payload) != "other" {
			t.Fatalf("QoS %d: %d messages with %d identifiers, want %d", qos, len(got), len(ids), want)
		}
		for _, e := range got {
			c.Session.Ack(e.Offset)
		}
		if rest := c.read(sent); len(got)+len(rest) != sent+1 {
			t.Errorf("QoS %d: %d more after the acknowledgements", qos, len(rest))
		}
	}
}

// slowClaims makes a new part of a session take time.
type slowClaims struct {
	engine.Store
	delay time.Duration
}

func (s slowClaims) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	time.Sleep(s.delay)
	return s.Store.Claim(ctx, k)
}

func TestMessageDoesNotOvertakeASubscription(t *testing.T) {
	for delay, want := range map[time.Duration]int{maxGateTime / 2: 1, time.Second: 0} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 1, 4)
			r.Store = slowClaims{r.below, delay}
			publisher := connect(r, claimOf("publisher"), "site/1/other")
			subscriber := connect(r, claimOf("subscriber"))
			subscribed := make(chan error)
			go func() {
				subs := []engine.Subscription{{Filter: require.Value(topic.ParseFilter("site/#")), QoS: 2}}
				_, err := subscriber.Session.Subscribe(t.Context(), subs)
				subscribed <- err
			}()
			synctest.Wait()
			began, m := time.Now(), message(1, "just after")
			m.Retain = false
			require.Value(0, await(func(done func(error)) { publisher.Session.Publish(t.Context(), m, 0, done) }))
			waited := time.Since(began)
			require.Value(0, <-subscribed)
			if got := len(subscriber.read(5)); got != want || waited > 2*maxGateTime {
				t.Errorf("with parts that take %v: %d messages after %v, want %d", delay, got, waited, want)
			}
		})
	}
}
