package inventory

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxStale bounds the changed devices that wait to be read. Beyond it, all are read anew.
const maxStale = 200_000

// A catalog holds the summaries of one organisation's devices.
type catalog struct {
	reader
	batch int
	used  time.Time // guarded by Service.mu

	turn    chan struct{} // has a token while an update runs, and guards the next two fields
	loading []summary     // in the order of the table, until all have been read
	loaded  bool

	staleMu sync.Mutex // guards stale
	stale   map[records.DeviceName]struct{}

	mu    sync.Mutex // guards the fields below
	index index
	views views
}

func newCatalog(r reader, batch int) *catalog {
	return &catalog{reader: r, batch: batch, turn: make(chan struct{}, 1), stale: map[records.DeviceName]struct{}{}}
}

// markStale marks devices to be read again by the next update. It reports false if too many are marked.
func (c *catalog) markStale(names ...records.DeviceName) bool {
	c.staleMu.Lock()
	defer c.staleMu.Unlock()
	for _, name := range names {
		c.stale[name] = struct{}{}
	}
	return len(c.stale) <= maxStale
}

func (c *catalog) takeStale() []records.DeviceName {
	c.staleMu.Lock()
	defer c.staleMu.Unlock()
	names := slices.Collect(maps.Keys(c.stale))
	if len(names) > 0 {
		c.stale = map[records.DeviceName]struct{}{}
	}
	return names
}

// update brings the catalog up to date. If ctx ends, the next call goes on from there.
func (c *catalog) update(ctx context.Context) error {
	for {
		done, err := c.step(ctx)
		if done || err != nil {
			return err
		}
	}
}

// step reads one batch of devices, if some are still unread. It reports whether the catalog is up to date.
func (c *catalog) step(ctx context.Context) (done bool, err error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	ctx = store.ForOrg(ctx, string(c.org))
	if !c.loaded {
		err := c.load(ctx)
		if err != nil || !c.loaded {
			return false, err
		}
	}
	err = c.refresh(ctx)
	return err == nil, err
}

// load reads the next batch. Devices that change meanwhile are marked stale, so the batches
// need not come from one snapshot.
func (c *catalog) load(ctx context.Context) error {
	var after records.DeviceName
	if len(c.loading) > 0 {
		after = c.loading[len(c.loading)-1].name()
	}
	batch, err := c.readAfter(ctx, after, c.batch)
	if err != nil {
		return err
	}
	c.loading = append(c.loading, batch...)
	if len(batch) == c.batch {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index.fill(c.loading)
	c.loading, c.loaded = nil, true
	return nil
}

// refresh reads the stale devices again.
func (c *catalog) refresh(ctx context.Context) error {
	names := c.takeStale()
	if len(names) == 0 {
		return nil
	}
	existing, err := c.readNamed(ctx, names)
	if err != nil {
		c.markStale(names...)
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index.replace(names, existing)
	return nil
}

// choose picks a page, using the current alarms and refusals.
func (c *catalog) choose(p *page, alarms nameset.Set, refusals []refusal.Refusal) (choice, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if condition := p.selection.condition; condition != nil && !condition.canDecide(&c.index) {
		return choice{}, errNotInSummaries
	}
	c.index.setAlarmsAndRefusals(alarms, lastRefusals(refusals))
	chosen := p.of(&c.index, c.views.of(p))
	chosen.counts.MoreRefused = refusal.Crowded(refusals) && chosen.counts.Refused > 0 && chosen.counts.Offline > 0
	return chosen, nil
}

// size returns about how many devices there are.
func (c *catalog) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.index.blocks) * blockSize
}
