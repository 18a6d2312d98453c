package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A slowDestination takes time for each message up to an offset, as Kafka does for one that it refuses.
type slowDestination struct {
	slowUpto uint64
	position destination.Position
	offsets  []uint64
	largest  int // of the committed batches
	timeouts int
}

func (d *slowDestination) Open(context.Context) (destination.Position, error) { return d.position, nil }
func (d *slowDestination) Close() error                                       { return nil }

func (d *slowDestination) Write(ctx context.Context, b destination.Batch) error {
	for _, m := range b.Messages {
		if m.Offset <= d.slowUpto {
			sleep.For(ctx, 200*time.Millisecond)
		}
	}
	if ctx.Err() != nil {
		d.timeouts++
		return ctx.Err()
	}
	for _, m := range b.Messages {
		d.offsets = append(d.offsets, m.Offset)
	}
	d.position = b.Upto
	d.largest = max(d.largest, len(b.Messages))
	return nil
}

func TestBatchesShrinkForASlowDestination(t *testing.T) {
	runner := New(Config{DB: dbtest.Open(t, t.TempDir()), Log: slog.New(slog.DiscardHandler)})
	synctest.Test(t, func(t *testing.T) {
		slow := &slowDestination{slowUpto: 2000}
		key := Key{Org: "ours00", ID: "slow"}
		w := &runner.newPart(place{Key: key}, false, record{}).local
		w.job = &Job{
			Kind:    destination.Kind{Transactional: true, Shrinks: true, BatchMessages: 1000, BatchBytes: 1 << 20},
			Connect: func(int) destination.Destination { return slow },
			Prepare: func(context.Context) (Stage, error) {
				return func(in *Input) Outcome { return Outcome{Message: in.Message()} }, nil
			},
		}
		var inputs []Input
		var want []uint64
		for offset := uint64(1); offset <= 6000; offset++ {
			inputs = append(inputs, Input{ID: fmt.Sprint(offset), Offset: offset, queued: true})
			want = append(want, offset)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if left, err := w.deliver(ctx, inputs); err != nil {
			t.Fatalf("%d messages are left after %d timeouts", len(left), slow.timeouts)
		}
		if !slices.Equal(slow.offsets, want) {
			t.Errorf("%d messages arrived, want each of %d once and in order", len(slow.offsets), len(want))
		}
		if slow.timeouts != 2 || slow.largest != 1000 {
			t.Errorf("there were %d timeouts, and batches grew back to %d; want 2 and 1000", slow.timeouts, slow.largest)
		}
	})
}
