package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/sharded"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

const testOrg auth.OrgID = "o"

const siteKey = "site/{key}/#"

// boundSealer does not encrypt, but opens only with the same additional data.
type boundSealer struct{}

func (boundSealer) Seal(dst, plain, additional []byte) []byte {
	return append(append(dst, additional...), plain...)
}

func (boundSealer) Open(dst, sealed, additional []byte) ([]byte, error) {
	plain, ok := bytes.CutPrefix(sealed, additional)
	if !ok {
		return nil, errors.New("sealed for another place")
	}
	return append(dst, plain...), nil
}

// A rig is an Engine over several stores, which can crash after any step of a change.
type rig struct {
	*Engine
	t      testing.TB
	fs     *vfs.MemFS
	stores []*embedded.Engine
	below  *faulty
	limits *quota.Log
}

type faulty struct {
	*sharded.Engine
	steps atomic.Int64 // that succeed

	calls                     atomic.Int64 // steps and claims
	transfers                 atomic.Int64 // records given to Accept
	beforePause, beforeAccept func()       // may be nil
}

var errCrash = errors.New("crash")

func (f *faulty) step(do func() error) error {
	f.calls.Add(1)
	if f.steps.Add(-1) < 0 {
		return errCrash
	}
	return do()
}

func (f *faulty) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	f.calls.Add(1)
	return f.Engine.Claim(ctx, k)
}

func (f *faulty) SetLayout(ctx context.Context, id engine.PartitionID, l engine.Layout) (engine.Layout, error) {
	if l.Paused && f.beforePause != nil {
		f.beforePause()
	}
	if err := f.step(nothing); err != nil {
		return l, err
	}
	return f.Engine.SetLayout(ctx, id, l)
}

func (f *faulty) Accept(ctx context.Context, id engine.PartitionID, version uint64, all []engine.Transfer) error {
	if f.beforeAccept != nil {
		f.beforeAccept()
	}
	f.transfers.Add(int64(len(all)))
	return f.step(func() error { return f.Engine.Accept(ctx, id, version, all) })
}

func (f *faulty) Prune(ctx context.Context, id engine.PartitionID, version uint64) error {
	return f.step(func() error { return f.Engine.Prune(ctx, id, version) })
}

func (f *faulty) ChangePart(ctx context.Context, c engine.PartChange) error {
	return f.step(func() error { return f.Engine.ChangePart(ctx, c) })
}

func newRig(t testing.TB, groups, partitions int) *rig {
	r := &rig{t: t, fs: vfs.NewCrashableMem(), stores: make([]*embedded.Engine, groups), limits: quota.NewLog(nil)}
	r.open()
	t.Cleanup(r.close)
	require.Value(0, r.Repartition(t.Context(), testOrg, partitions, siteKey))
	return r
}

func (r *rig) open() {
	r.below = &faulty{Engine: sharded.New(len(r.stores), func(context.Context, int) (net.Conn, error) { return nil, errCrash })}
	r.below.steps.Store(math.MaxInt64)
	for group := range r.stores {
		r.stores[group] = require.Value(embedded.Open(context.Background(), embedded.Options{
			Dir: strconv.Itoa(group), FS: r.fs, Log: slog.New(slog.DiscardHandler), ChangePart: r.below.ChangePart, LimitLog: r.limits,
			Sealer: func(context.Context, auth.OrgID) (embedded.Sealer, error) { return boundSealer{}, nil },
		}))
		r.below.Set(group, r.stores[group])
	}
	r.Engine = &Engine{Store: r.below}
}

func (r *rig) close() {
	for _, store := range r.stores {
		require.Value(0, store.Close())
	}
	require.Value(0, r.below.Close())
}

func (r *rig) crash() {
	synced := r.fs.CrashClone(vfs.CrashCloneCfg{})
	r.close()
	r.fs = synced
	r.open()
}

func await(call func(done func(error))) error {
	done := make(chan error, 1)
	call(func(err error) { done <- err })
	return <-done
}

func message(site int, payload string) *engine.Message {
	return &engine.Message{Org: testOrg, Topic: require.Value(topic.ParseName(fmt.Sprint("site/", site, "/t"))), Payload: []byte(payload), QoS: 2, Retain: true}
}

func (r *rig) publish(site int, payload string) error {
	return await(func(done func(error)) { r.Publish(r.t.Context(), message(site, payload), done) })
}

func (r *rig) stats() engine.Stats {
	require.Value(0, r.awaitEndings(r.t.Context(), testOrg))
	return require.Value(r.Stats(r.t.Context(), auth.Principal{Org: testOrg}))
}

type client struct {
	*engine.Signals
	engine.Claimed
	after engine.Offset
}

func (*client) Deliver(*engine.Message, engine.Delivery) {}

func claimOf(name string) engine.Claim {
	return engine.Claim{ID: engine.SessionID{Owner: auth.Principal{Org: testOrg, Kind: auth.User, ID: name}, Client: name}, Expiry: time.Hour}
}

func tryConnect(e engine.Router, k engine.Claim) (*client, error) {
	c := &client{Signals: engine.NewSignals()}
	k.Sink = c
	var err error
	c.Claimed, err = e.Claim(context.Background(), k)
	return c, err
}

func connect(e engine.Engine, k engine.Claim, filters ...string) *client {
	c := require.Value(tryConnect(e, k))
	for _, filter := range filters {
		require.Value(c.Session.Subscribe(context.Background(), []engine.Subscription{{Filter: require.Value(topic.ParseFilter(filter)), QoS: 2}}))
	}
	return c
}

func (c *client) read(n int) []engine.Entry {
	require.Value(0, await(func(done func(error)) { c.Session.Forget(0, done) }))
	entries := require.Value(c.Session.Read(context.Background(), c.after, make([]engine.Entry, 0, n)))
	if len(entries) > 0 {
		c.after = entries[len(entries)-1].Offset
	}
	return entries
}
