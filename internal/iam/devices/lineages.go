package devices

import (
	"context"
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
	loading sync.Mutex // held during refresh, so that nobody overtakes it; guards loaded
	loaded  bool

	mu       sync.RWMutex // guards the fields below
	bySource map[string]records.Lineage
	stale    map[string]changes // to be read again
	version  uint64             // rises with each change of bySource
	recent   []string           // the sources of the last changes
}

// changes counts the open transactions that change a lineage.
type changes struct {
	open int
	last time.Time
}

// longestChange is when a transaction counts as ended. One whose commit fails never says so.
const longestChange = 5 * time.Minute

// Of returns the deleted devices that had a TYPE:ID. Do not modify the result.
func (c *Lineages) Of(source string) records.Lineage {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.bySource[source]
}

// Reused returns auth.Spec.Reused for some devices. It goes through them or through the tombstones, whichever are fewer.
func (c *Lineages) Reused(devices nameset.Union) map[string]int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	sources := devices.All()
	if len(c.bySource) < devices.MaxLen() {
		sources = maps.Keys(c.bySource)
	}
	reused := map[string]int64{}
	for source := range sources {
		if t := c.bySource[source].Last(); t.Reused != 0 && t.Covers(0) && devices.Has(source) {
			reused[source] = t.Reused
		}
	}
	return reused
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
	all, err := records.ReadTombstones(ctx, tx, `ORDER BY source, deleted_at`, org)
	if err != nil {
		return err
	}
	bySource := map[string]records.Lineage{}
	for _, t := range all {
		bySource[t.Source] = append(bySource[t.Source], t)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySource, c.recent = bySource, nil
	c.version++
	return nil
}

func (c *Lineages) refresh(ctx context.Context, tx *store.Tx, org auth.OrgID, sources []string) error {
	for _, source := range sources {
		l, err := records.ReadLineage(ctx, tx, org, source)
		if err != nil {
			return err
		}
		c.mu.Lock()
		c.bySource[source] = l
		c.recent = append(c.recent[max(len(c.recent)+1-maxRecentLineages, 0):], source)
		c.version++
		c.mu.Unlock()
	}
	return nil
}

// changeTombstone runs a statement whose first arguments are the key of t. The cache reads that
// lineage anew until the outcome of tx is known, so it is never behind the commit.
func (r *Service) changeTombstone(ctx context.Context, tx *store.Tx, org auth.OrgID, t records.Tombstone, statement string, more ...any) error {
	c := r.cachedLineages(org)
	count := func(open int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.stale[t.Source] = changes{open: max(c.stale[t.Source].open+open, 0), last: time.Now()}
	}
	count(1)
	tx.OnCommit(func() { count(-1) })
	tx.OnUndo(func() { count(-1) })
	_, err := tx.ExecContext(ctx, statement, append([]any{org, t.Source, t.Deleted}, more...)...)
	return errs.While("record deleted device", err)
}

// reloadLineages has all of an organisation's tombstones read again.
func (r *Service) reloadLineages(org auth.OrgID) {
	c := r.cachedLineages(org)
	c.loading.Lock()
	defer c.loading.Unlock()
	c.loaded = false
}
