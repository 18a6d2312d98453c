package partition

import (
	"context"
	"iter"
	"path"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded/embeddedtest"
	"github.com/keepmq/keepmq/internal/storage/engine/enginetest"
)

// divided gives each organisation partitions when it is first used.
type divided struct {
	*Engine
	key      string
	dividing sync.Mutex
}

func (d *divided) divide(ctx context.Context, org auth.OrgID) {
	d.dividing.Lock()
	defer d.dividing.Unlock()
	if err := d.Repartition(ctx, org, 5, d.key); err != nil && !engine.InDoubt(err) && errs.CodeOf(err) != errs.Invalid {
		panic(err)
	}
}

func (d *divided) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	d.divide(ctx, k.ID.Owner.Org)
	found, err := d.Engine.Claim(ctx, k)
	if err == nil {
		found.Session = eager{found.Session.(*session)}
	}
	return found, err
}

func (d *divided) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	d.divide(ctx, m.Org)
	d.Engine.Publish(ctx, m, done)
}

// settle waits for the parts that end after another.
func (d *divided) settle(ctx context.Context) {
	for _, load := range require.Value(d.Loads(ctx)) {
		require.Value(0, d.awaitEndings(ctx, load.Org))
	}
}

func (d *divided) Stats(ctx context.Context, who auth.Principal) (engine.Stats, error) {
	d.settle(ctx)
	return d.Engine.Stats(ctx, who)
}

func (d *divided) Wills(ctx context.Context) iter.Seq2[*engine.Will, error] {
	d.settle(ctx)
	return d.Engine.Wills(ctx)
}

// eager is a session for tests that read without waiting for Wake.
type eager struct{ *session }

func (s eager) Read(ctx context.Context, after engine.Offset, dst []engine.Entry) ([]engine.Entry, error) {
	for _, p := range s.allParts() {
		p.woken.Store(true)
	}
	return s.session.Read(ctx, after, dst)
}

func stores(key string) func(*testing.T) enginetest.Store {
	return embeddedtest.Stores(1, func(_ *testing.T, all []engine.Store) engine.Engine {
		return &divided{Engine: &Engine{Store: all[0]}, key: key}
	})
}

// apart leaves all topics in partition 0, so that they keep their order, while sessions have their homes in others.
const apart = "unused/{key}/#"

func TestContractWithHomesApart(t *testing.T) { enginetest.Test(t, stores(apart)) }

func TestTime(t *testing.T) { enginetest.TestTime(t, stores("{key}/#")) }

func TestRandom(t *testing.T) { enginetest.TestRandom(t, stores(apart), []uint64{1, 2, 3, 4}, 300) }

func TestContractWithTopicsApart(t *testing.T) {
	enginetest.Test(t, func(t *testing.T) enginetest.Store {
		// These expect a session's limits to cover several keys, but they hold in each partition.
		if name := path.Base(t.Name()); name == "StatsOfOwner" {
			return stores(apart)(t)
		}
		return stores("{key}/#")(t)
	})
}
