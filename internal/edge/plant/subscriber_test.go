package plant

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

func TestBrokerIsTriedEachSecondUnlessItRefuses(t *testing.T) {
	for _, c := range []struct {
		err      error
		attempts int // in a minute
	}{
		{errors.New("connection refused"), 62},
		{&client.Refusal{Packet: mqtt.CONNACK, Code: mqtt.NotAuthorized}, 9},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, attempts := newBench(t, "{name: a, topic: a}").boards[0], 0
			b.read = func(context.Context, plan.Report) error {
				attempts++
				return c.err
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			b.run(ctx)
			if attempts != c.attempts {
				t.Errorf("%v: %d attempts, want %d", c.err, attempts, c.attempts)
			}
		})
	}
}

func TestEditKeepsWhatIsKnownOfUntouchedPoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const untouched = "{name: a, topic: 'a/+', deadband: 5}"
		old := newBench(t, untouched+", {name: b, topic: b, deadband: 5}")
		old.expect("a.x=1@0s a.y=1@0s b=1@0s", plan.Sample{Member: ".x", Value: 1.0}, plan.Sample{Member: ".y", Value: 1.0}, plan.Sample{Point: 1, Value: 1.0})
		next := newBench(t, "{name: b, topic: b, deadband: 6}, {name: a.y, topic: c}, "+untouched)
		next.boards[0].inherit(old.boards[0])
		next.expect("b=2@0s", plan.Sample{Value: 2.0}, plan.Sample{Point: 2, Member: ".x", Value: 2.0}, plan.Sample{Point: 2, Member: ".y", Value: 9.0})
		next.expectProblems("the member s.a.y is left out")
	})
}
