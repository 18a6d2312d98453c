package devices

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Matcher is a selector's result in memory, for lists and sums that test a whole fleet. It is a snapshot,
// and safe for concurrent use.
type Matcher struct {
	Type string // "": any
	// Within has the unions that must each contain a device: for the reach, the group, the names and the condition.
	Within []nameset.Union
}

// Has reports whether a device, given as TYPE:ID, is selected. Without Within, it does not check that the device exists.
func (m Matcher) Has(name string) bool {
	if m.Type != "" && records.SplitName(name).Type != m.Type {
		return false
	}
	for _, union := range m.Within {
		if !union.Has(name) {
			return false
		}
	}
	return true
}

// Matcher checks a selector as Reach.Select does, and returns what it selects now. The first use of a group or
// a condition reads its devices, and later ones read only the changes. Do not call it in a transaction.
func (r *Service) Matcher(ctx context.Context, x Reach, s selector.Selector) (Matcher, error) {
	ctx = iam.ForOrg(ctx, x.org)
	selection, err := store.Read(ctx, r.core, func(tx *store.Tx) (Selection, error) { return x.Select(ctx, tx, s) })
	if err != nil {
		return Matcher{}, err
	}
	m := Matcher{Type: s.Type}
	if x.limited || s.Group != "" {
		groups := x.groups
		if s.Group != "" {
			groups = []string{s.Group} // Select has checked that it is within reach
		}
		members, err := r.access.Members(ctx, x.org, groups...)
		if err != nil {
			return Matcher{}, err
		}
		m.Within = append(m.Within, members)
	}
	if len(s.Devices) > 0 {
		named, err := selection.Among(ctx, r.core, s.Devices)
		m.Within = append(m.Within, nameset.Union{nameset.Of(records.JoinNames(named)...)})
		return m, err
	}
	if s.Where != "" {
		whole := Selection{Selector: selector.Selector{Where: s.Where}, reach: r.WholeOrg(x.org), condition: selection.condition}
		began := time.Now()
		cache := r.conditions.of(selectedDevices{r.core, whole})
		matching, err := cache.Get(ctx)
		if err != nil {
			return Matcher{}, iam.Outage.Wrap(err)
		}
		if whole.condition.UsesLastSeen {
			r.conditions.expire(x.org, cache, lastSeenReuse*time.Since(began))
		}
		m.Within = append(m.Within, nameset.Union{matching})
	}
	return m, nil
}

// An organisation keeps the results of its most recently used conditions in memory, at about 20 bytes a device.
// It keeps more results while they are in steady use, for example by alarm rules and dashboards.
const (
	keptConditions = 16
	maxConditions  = 1000
	maxMatches     = 32_000_000 // of all conditions together
	steadyUse      = 2 * time.Minute
)

// lastSeenReuse sets how long the result of a condition with last_seen is reused, as a multiple of the time that reading
// it took. No event signals when that result is outdated, and it must not be read again for each page of a large fleet.
const lastSeenReuse = 10

// A conditionCache has the devices that meet the conditions which were used last. It is a Watcher.
type conditionCache struct {
	mu    sync.Mutex                       // guards byOrg
	byOrg map[auth.OrgID][]cachedCondition // the last used comes first
}

type cachedCondition struct {
	where   string
	devices *nameset.Cache
	used    time.Time
	expires time.Time // zero: never
}

func (c *conditionCache) of(source selectedDevices) *nameset.Cache {
	org, where := source.selection.reach.org, source.selection.Where
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.byOrg[org]
	wanted := cachedCondition{where: where, devices: nameset.NewCache(source)}
	if i := slices.IndexFunc(all, func(x cachedCondition) bool { return x.where == where }); i >= 0 {
		if all[i].expires.IsZero() || time.Now().Before(all[i].expires) {
			wanted = all[i]
		}
		all = slices.Delete(all, i, i+1)
	}
	wanted.used = time.Now()
	c.byOrg[org] = withoutUnused(slices.Insert(all, 0, wanted))
	return wanted.devices
}

// expire sets a result's expiry, unless it has one.
func (c *conditionCache) expire(org auth.OrgID, result *nameset.Cache, after time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, x := range c.byOrg[org] {
		if x.devices == result && x.expires.IsZero() {
			c.byOrg[org][i].expires = time.Now().Add(after)
		}
	}
}

func withoutUnused(all []cachedCondition) []cachedCondition {
	var matches int64
	for i, x := range all {
		matches += x.devices.Len()
		if i >= keptConditions && (i >= maxConditions || matches > maxMatches || time.Since(x.used) > steadyUse) {
			return slices.Delete(all, i, len(all))
		}
	}
	return all
}

// DeviceChanged implements Watcher.
func (c *conditionCache) DeviceChanged(org auth.OrgID, name records.DeviceName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := name.String()
	for _, x := range c.byOrg[org] {
		x.devices.MarkStale(changed)
	}
}

// OrgChanged implements Watcher.
func (c *conditionCache) OrgChanged(org auth.OrgID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byOrg, org)
}

// selectedDevices is the nameset.Source of a Selection.
type selectedDevices struct {
	db        store.Viewer
	selection Selection
}

// Next implements nameset.Source.
func (s selectedDevices) Next(ctx context.Context, cursor string) (names []string, next string, err error) {
	batch, err := s.selection.Next(ctx, s.db, records.SplitName(cursor), scanBatch)
	if !batch.Done {
		next = batch.Cursor.String()
	}
	return records.JoinNames(batch.Devices), next, err
}

// Among implements nameset.Source.
func (s selectedDevices) Among(ctx context.Context, names []string) ([]string, error) {
	selected, err := s.selection.Among(ctx, s.db, records.SplitNames(names))
	return records.JoinNames(selected), err
}
