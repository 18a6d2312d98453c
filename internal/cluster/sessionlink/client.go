package sessionlink

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const retryPause = 25 * time.Millisecond

// A ClientConfig configures a Client. All fields are required.
type ClientConfig struct {
	// Engine serves all calls that neither publish nor need a session.
	Engine engine.Store
	Groups int
	// GroupOf returns the group of a partition, from 0.
	GroupOf func(engine.PartitionID) int
	// Dial connects to Host.Serve on the leader of a group. It should wait out an election.
	Dial func(ctx context.Context, group int) (net.Conn, error)
	// Loaded returns how many records the leader of a group has loaded, while it does not serve yet.
	Loaded func(group int) uint64
	// LeaderTimeout is how long sessions wait for a leader that makes no progress, before they are lost.
	LeaderTimeout time.Duration
	Log           *slog.Logger
}

// A Client is an engine whose sessions outlive a change of leader.
type Client struct {
	engine.Store
	cfg    ClientConfig
	groups []*group
	stop   context.CancelFunc
	links  sync.WaitGroup
}

// NewClient returns a Client that keeps a link to each group until Close.
func NewClient(cfg ClientConfig) *Client {
	ctx, stop := context.WithCancel(context.Background())
	c := &Client{Store: cfg.Engine, cfg: cfg, stop: stop}
	for number := range cfg.Groups {
		g := newGroup(&c.cfg, number)
		c.groups = append(c.groups, g)
		c.links.Go(func() { g.run(ctx) })
	}
	return c
}

// Close ends the links, and loses all sessions.
func (c *Client) Close() error {
	c.stop()
	c.links.Wait()
	return nil
}

func (c *Client) groupOf(id engine.PartitionID) *group { return c.groups[c.cfg.GroupOf(id)] }

// Linked returns nil if there is a link to the leader of every group, and otherwise why not.
func (c *Client) Linked() error {
	for _, g := range c.groups {
		if err := g.unlinked(); err != nil {
			return err
		}
	}
	return nil
}

// Claim implements engine.Store. It waits out an election.
func (c *Client) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	if k.Sink == nil {
		return engine.Claimed{}, errs.E(errs.Invalid, "a claim needs a sink")
	}
	return c.groupOf(k.ID.PartitionID()).claim(ctx, k)
}

// Publish implements engine.Store.
func (c *Client) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	c.groupOf(m.PartitionID()).post(ctx, m, done)
}

// Limit implements engine.Store. Each new leader is told again.
func (c *Client) Limit(org auth.OrgID, l quota.Limits) {
	for _, g := range c.groups { // any may have a partition
		g.limit(org, l)
	}
}

// Layout implements engine.Partitions. It waits out an election.
func (c *Client) Layout(ctx context.Context, id engine.PartitionID) (layout engine.Layout, err error) {
	err = c.groupOf(id).retryUntilLeader(ctx, func() (err error) {
		layout, err = c.Store.Layout(ctx, id)
		return err
	})
	return layout, err
}

// ChangePart implements engine.Partitions. It waits out an election.
func (c *Client) ChangePart(ctx context.Context, change engine.PartChange) error {
	return c.groupOf(change.ID.PartitionID()).retryUntilLeader(ctx, func() error { return c.Store.ChangePart(ctx, change) })
}

// retryUntilLeader repeats a call while the group has no leader.
func (g *group) retryUntilLeader(ctx context.Context, call func() error) error {
	began := time.Now()
	for {
		err := call()
		answered := !engine.Away(err) || errors.Is(err, engine.ErrLayout) || errors.Is(err, engine.ErrTakenOver)
		if answered || g.waitTimedOut(began) || !sleep.For(ctx, 2*retryPause) {
			return err
		}
	}
}

// Retained implements engine.Store. After a change of leader it goes on with the topics that it has not yielded.
func (c *Client) Retained(ctx context.Context, id engine.PartitionID, f topic.Filter) iter.Seq2[*engine.Message, error] {
	return func(yield func(*engine.Message, error) bool) {
		if err := c.groupOf(id).sync(ctx, id); err != nil {
			yield(nil, err)
			return
		}
		yielded := map[topic.Name]bool{}
		progress := time.Now()
		for {
			var failure error
			for m, err := range c.Store.Retained(ctx, id, f) {
				if err != nil {
					failure = err
					break
				}
				if yielded[m.Topic] {
					continue
				}
				yielded[m.Topic] = true
				if !yield(m, nil) {
					return
				}
				progress = time.Now()
			}
			if failure == nil {
				return
			}
			if !engine.Away(failure) || c.groupOf(id).waitTimedOut(progress) || !sleep.For(ctx, 2*retryPause) {
				yield(nil, failure)
				return
			}
		}
	}
}

// SetStopping tells the Hosts whether this node sends its clients away, so that their wills have a grace period.
func (c *Client) SetStopping(stopping bool) {
	for _, g := range c.groups {
		g.stopping.Store(stopping)
	}
}

// sheddingTime is longer than it takes to disconnect some clients and to close their sessions.
const sheddingTime = 10 * time.Second

// NoteShedding has the effect of SetStopping for a while, in which this node sends only some clients away.
func (c *Client) NoteShedding() {
	now := time.Now()
	for _, g := range c.groups {
		g.shedAt.Store(&now)
	}
}

func (g *group) sendsClientsAway() bool {
	at := g.shedAt.Load()
	return g.stopping.Load() || at != nil && time.Since(*at) < sheddingTime
}
