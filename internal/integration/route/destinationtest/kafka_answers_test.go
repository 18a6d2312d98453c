package destinationtest

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// endsAfter returns a context that ends, like a route's time limit, once count has been called n times.
func endsAfter(t *testing.T, n int64) (ctx context.Context, count func()) {
	ctx, cancel := context.WithCancel(limited(t))
	t.Cleanup(cancel)
	var calls atomic.Int64
	return ctx, func() {
		if calls.Add(1) == n {
			cancel()
		}
	}
}

func TestKafkaWithoutCoordinator(t *testing.T) {
	t.Parallel()
	k := onBroker(t)
	ctx, count := endsAfter(t, 6)
	k.answer(kmsg.FindCoordinator, func(request kmsg.Request, response kmsg.Response) {
		count()
		response.(*kmsg.FindCoordinatorResponse).Coordinators = []kmsg.FindCoordinatorResponseCoordinator{
			{Key: request.(*kmsg.FindCoordinatorRequest).CoordinatorKeys[0], ErrorCode: kerr.CoordinatorNotAvailable.Code},
		}
	})
	d := k.kind.New(k.config)
	defer k.close(d)
	_, err := d.Open(ctx)
	k.wantError(err, "COORDINATOR_NOT_AVAILABLE")
	k.wantError(err, "transaction.state.log.replication.factor")
}

func TestKafkaRefusesRecords(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.NotEnoughReplicas, kerr.InvalidProducerEpoch, kerr.InvalidRecord} {
		k := onBroker(t)
		ctx, count := endsAfter(t, 3)
		k.answer(kmsg.Produce, func(_ kmsg.Request, response kmsg.Response) {
			count()
			partition := kmsg.NewProduceResponseTopicPartition()
			partition.ErrorCode = refusal.Code
			response.(*kmsg.ProduceResponse).Topics = []kmsg.ProduceResponseTopic{{Topic: k.name, Partitions: []kmsg.ProduceResponseTopicPartition{partition}}}
		})
		d, _ := k.open()
		err := d.Write(ctx, destination.Batch{Messages: messages(1, 1), Reject: func(_ context.Context, all []destination.Rejection) error {
			if refusal != kerr.InvalidRecord || all[0].Blame != destination.Claimed {
				t.Errorf("rejected %+v", all)
			}
			return errs.E(errs.Unavailable, "%s", all[0].Reason)
		}})
		k.wantError(err, refusal.Message)
		if refusal == kerr.InvalidProducerEpoch { // as after an overdue transaction
			k.wantDelay(err, 0, true)
		}
	}
}

func TestKafkaWithoutTransactions(t *testing.T) {
	t.Parallel()
	versions := kversion.Stable()
	for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.DescribeConfigs} {
		versions.SetMaxKeyVersion(key.Int16(), -1)
	}
	k := onBroker(t, kfake.MaxVersions(versions))
	k.failsToOpen("set delivery to at-least-once")
	k.config.Options.Delivery = destination.AtLeastOnce
	k.bothWays()

	// The rest of the contract allows no repeats.
	for _, test := range []func(*testing.T, fixture){delivers, rejects, keepsRejections, hangingOpen} {
		f := newTopic(t).fixture
		f.config.Options.Delivery = destination.AtLeastOnce
		f.kind = f.kind.With(f.config.Options)
		test(t, f)
	}
}
