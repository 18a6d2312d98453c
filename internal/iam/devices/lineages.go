package devices

import (
	"context"
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Lineages caches the tombstones of one organisation. It is safe for concurrent use.
type Lineages struct {
	loading sync.Mutex // held during refresh, so that no caller overtakes it; guards loaded
	loaded  bool

	mu        sync.RWMutex // guards the fields below
	bySource  map[string]records.Lineage
	handovers map[string][]records.Handover // by source, oldest first; copies on other nodes have none
	stale     map[string]changes            // to be read again
	version   uint64                        // rises with each change of bySource
	recent    []string                      // the sources of the last changes
}

// changes counts the open transactions that change a lineage.
type changes struct {
	open int
	last time.Time
}

// longestChange is the time after which a transaction counts as ended. A transaction whose commit fails never reports its end.
const longestChange = 5 * time.Minute

// Of returns the deleted devices that had a TYPE:ID. Do not modify the result.
func (c *Lineages) Of(source string) records.Lineage {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.bySource[source]
}

// Handovers returns the hand-overs of a TYPE:ID, oldest first. Do not modify the result.
func (c *Lineages) Handovers(source string) []records.Handover {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.handovers[source]
}

// HasHandovers reports whether any device of the organisation was handed over.
func (c *Lineages) HasHandovers() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.handovers) > 0
}

// Reused returns auth.Spec.Reused for some devices, where a hand-over counts as a reuse.
func (c *Lineages) Reused(devices nameset.Union) map[string]int64 {
	reused := c.HandedOver(devices)
	c.mu.RLock()
	defer c.mu.RUnlock()
	for source := range candidates(devices, c.bySource) {
		if t := c.bySource[source].Last(); t.Reused != 0 && t.Covers(0) && devices.Has(source) {
			reused[source] = max(reused[source], t.Reused)
		}
	}
	return reused
}

// HandedOver is Reused for the hand-overs alone.
func (c *Lineages) HandedOver(devices nameset.Union) map[string]int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	reused := map[string]int64{}
	for source := range candidates(devices, c.handovers) {
		all := c.handovers[source]
		if len(all) == 0 || !devices.Has(source) {
			continue
		}
		if t := (records.Tombstone{Reused: all[len(all)-1].Reused()}); t.Covers(0) {
			reused[source] = t.Reused
		}
	}
	return reused
}

// candidates returns the devices or the keys of a map, whichever are fewer.
func candidates[T any](devices nameset.Union, bySource map[string]T) iter.Seq[string] {
	if len(bySource) < devices.MaxLen() {
		return maps.Keys(bySource)
	}
	return devices.All()
}

// Empty reports whether the organisation has never deleted a device.
func (c *Lineages) Empty() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.bySource) == 0
}

// maxRecentLineages is how many changes a copy may be behind before it gets all lineages again.
const maxRecentLineages = 10_000

// A LineageUpdate brings a copy of Lineages on another node up to date.
type LineageUpdate struct {
	Complete bool                       `cbor:",omitempty"` // it replaces all
	BySource map[string]records.Lineage `cbor:",omitempty"`
}

// Since returns what has changed since a version, and the present version. An empty copy has version 0.
func (c *Lineages) Since(version uint64) (LineageUpdate, uint64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	first := len(c.recent) - int(c.version-version)
	if first < 0 {
		return LineageUpdate{Complete: true, BySource: maps.Clone(c.bySource)}, c.version
	}
	changed := map[string]records.Lineage{}
	for _, source := range c.recent[first:] {
		changed[source] = c.bySource[source]
	}
	return LineageUpdate{BySource: changed}, c.version
}

// Apply updates a copy, which begins as the zero value.
func (c *Lineages) Apply(u LineageUpdate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if u.Complete || c.bySource == nil {
		c.bySource = map[string]records.Lineage{}
	}
	maps.Copy(c.bySource, u.BySource)
}

// Lineages returns an organisation's deleted devices, with every change that was committed before
// the call. It reads the database only after a change, and checks no permission.
func (r *Service) Lineages(ctx context.Context, org auth.OrgID) (*Lineages, error) {
	c := r.cachedLineages(org)
	c.loading.Lock()
	defer c.loading.Unlock()
	stale := c.takeStale()
	if c.loaded && len(stale) == 0 {
		return c, nil
	}
	err := r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		if !c.loaded {
			return c.load(ctx, tx, org)
		}
		return c.refresh(ctx, tx, org, stale)
	})
	c.loaded = err == nil
	return c, err
}

func (r *Service) cachedLineages(org auth.OrgID) *Lineages {
	c, found := r.lineages.Load(org)
	if !found {
		c, _ = r.lineages.LoadOrStore(org, &Lineages{stale: map[string]changes{}})
	}
	return c.(*Lineages)
}

func (c *Lineages) takeStale() (sources []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for source, x := range c.stale {
		sources = append(sources, source)
		if x.open == 0 || time.Since(x.last) > longestChange {
			delete(c.stale, source)
		}
	}
	return sources
}

func (c *Lineages) load(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	all, err := records.ReadTombstones(ctx, tx, records.OnlyDeletions+`ORDER BY source, deleted_at`, org)
	if err != nil {
		return err
	}
	bySource := map[string]records.Lineage{}
	for _, t := range all {
		bySource[t.Source] = append(bySource[t.Source], t)
	}
	made, err := records.ReadHandovers(ctx, tx, "", org)
	if err != nil {
		return err
	}
	handovers := map[string][]records.Handover{}
	for _, h := range made {
		handovers[h.Source] = append(handovers[h.Source], h)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySource, c.handovers, c.recent = bySource, handovers, nil
	c.version++
	return nil
}

func (c *Lineages) refresh(ctx context.Context, tx *store.Tx, org auth.OrgID, sources []string) error {
	for _, source := range sources {
		l, err := records.ReadLineage(ctx, tx, org, source)
		if err != nil {
			return err
		}
		handovers, err := records.HandoversOf(ctx, tx, org, source)
		if err != nil {
			return err
		}
		c.mu.Lock()
		setOrDelete(c.bySource, source, l)
		setOrDelete(c.handovers, source, handovers)
		c.recent = append(c.recent[max(len(c.recent)+1-maxRecentLineages, 0):], source)
		c.version++
		c.mu.Unlock()
	}
	return nil
}

func setOrDelete[S ~[]T, T any](bySource map[string]S, source string, list S) {
	if len(list) == 0 {
		delete(bySource, source)
		return
	}
	bySource[source] = list
}

// changeTombstone runs a statement whose first arguments are the key of t.
func (r *Service) changeTombstone(ctx context.Context, tx *store.Tx, org auth.OrgID, t records.Tombstone, statement string, more ...any) error {
	r.markLineageStale(tx, org, t.Source)
	_, err := tx.ExecContext(ctx, statement, append([]any{org, t.Source, t.Deleted}, more...)...)
	return errs.While("record deleted device", err)
}

// markLineageStale makes the cache reread a lineage until the outcome of tx is known, so that the cache is never behind the commit.
func (r *Service) markLineageStale(tx *store.Tx, org auth.OrgID, source string) {
	c := r.cachedLineages(org)
	count := func(open int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.stale[source] = changes{open: max(c.stale[source].open+open, 0), last: time.Now()}
	}
	count(1)
	tx.OnCommit(func() { count(-1) })
	tx.OnUndo(func() { count(-1) })
}

// reloadLineages makes the cache read all of an organisation's tombstones again.
func (r *Service) reloadLineages(org auth.OrgID) {
	c := r.cachedLineages(org)
	c.loading.Lock()
	defer c.loading.Unlock()
	c.loaded = false
}
