package history

import (
	"context"
	"database/sql"
	"fmt"
	"hash/maphash"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// maxCachedUnits bounds a unitCache to about 100 MB. It counts the sources, and the channels in the sets that they share.
const maxCachedUnits = 2_000_000

// sourceUnits are the units that some sources have named.
type sourceUnits struct {
	Of map[string]reading.ChannelUnits // has only the sources that have any
	// None says that no source of the organisation has named a unit.
	None bool
}

// readUnits returns the units that some sources have named, with those that are not stored yet.
func (s *Service) readUnits(ctx context.Context, org auth.OrgID, sources []string) (sourceUnits, error) {
	// A pending unit leaves the recorder only once it is stored, so it is in one of the two if they are read in this order.
	found := sourceUnits{Of: map[string]reading.ChannelUnits{}, None: true}
	if r, running := s.running.Load(org); running {
		r.(*recorder).addPendingUnits(&found, sources)
	}
	ctx = iam.ForOrg(ctx, org)
	err := s.DB.View(ctx, func(tx *store.Tx) error {
		hasAny, err := store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM channel_unit WHERE org = $1)`, org)
		if err != nil || !hasAny {
			return err
		}
		found.None = false
		for some := range slices.Chunk(sources, records.NamesAtOnce) {
			q := iam.Statement{Args: []any{org}}
			query := `SELECT source, channel, unit, sent, lasting FROM channel_unit WHERE org = $1 AND ` + q.In("source", some)
			if err := store.Each(ctx, tx, found.addRow, query, q.Args...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return found, fmt.Errorf("read the units that devices have named: %w", err)
	}
	return found, nil
}

func (all sourceUnits) addRow(rows *sql.Rows) error {
	var name tsdb.Name
	var c reading.ChannelUnit
	if err := rows.Scan(&name.Source, &name.Channel, &c.Unit, &c.Sent, &c.Lasting); err != nil {
		return err
	}
	all.add(name, c)
	return nil
}

// add keeps a unit that is there already.
func (all sourceUnits) add(name tsdb.Name, c reading.ChannelUnit) {
	if all.Of[name.Source] == nil {
		all.Of[name.Source] = reading.ChannelUnits{}
	}
	if _, known := all.Of[name.Source][name.Channel]; !known {
		all.Of[name.Source][name.Channel] = c
	}
}

func (r *recorder) addPendingUnits(found *sourceUnits, sources []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.units.byChannel) == 0 {
		return
	}
	found.None = false
	wanted := make(map[string]bool, len(sources))
	for _, source := range sources {
		wanted[source] = true
	}
	for name, c := range r.units.byChannel {
		if wanted[name.Source] {
			found.add(name, c)
		}
	}
}

func (r *recorder) readUnits(ctx context.Context, sources []string) (sourceUnits, error) {
	return r.s.readUnits(ctx, r.org, sources)
}

// NamedUnits returns the units that some sources have named for a channel. It checks no permission.
func (s *Service) NamedUnits(ctx context.Context, org auth.OrgID, channel string, sources ...string) (map[string]string, error) {
	found, err := s.readUnits(ctx, org, sources)
	units := map[string]string{}
	for source, own := range found.Of {
		units[source] = own[channel].Unit
	}
	return units, err
}

// A unitCache has the units that sources have named. The intakes of one process share it.
//
// Like the calculator's cache, it must equal the history once the batches so far are stored. So it is dropped
// when a batch fails, and when the meanings are reloaded.
type unitCache struct {
	mu       sync.Mutex // guards the fields below, and is held while missing sources are read
	meanings reading.TypeMeanings
	none     bool                            // as in sourceUnits, so a source that is not cached has no units
	sources  map[uint64]reading.ChannelUnits // by the hash of the stored name, which a later device with the same id does not share
	sets     map[uint64]reading.ChannelUnits // by their hash; most devices of a type share one
	size     int
}

var unitSeed = maphash.MakeSeed()

func (c *unitCache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reset(nil)
}

func (c *unitCache) reset(meanings reading.TypeMeanings) {
	c.meanings, c.none, c.size = meanings, false, 0
	c.sources, c.sets = map[uint64]reading.ChannelUnits{}, map[uint64]reading.ChannelUnits{}
}

func (c *unitCache) put(key uint64, units reading.ChannelUnits) {
	var hash uint64
	for channel, u := range units {
		hash += maphash.Comparable(unitSeed, namedUnit{Name: tsdb.Name{Channel: channel}, ChannelUnit: u})
	}
	shared, known := c.sets[hash]
	if !known {
		shared, c.sets[hash] = units, units
		c.size += len(units)
	}
	c.sources[key] = shared
	c.size++
}

func (in *intake) unitKey(source string) uint64 {
	stored, _ := storedName(in.lineages, source)
	return maphash.String(unitSeed, stored)
}

// convertUnits converts the readings of a batch to the units of their channels, and notes the units that are new.
func (in *intake) convertUnits(ctx context.Context, b *batch) error {
	if len(b.readings) == 0 {
		return nil
	}
	c := in.units
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sources == nil || c.size > maxCachedUnits || reflect.ValueOf(c.meanings).Pointer() != reflect.ValueOf(in.meanings).Pointer() {
		c.reset(in.meanings)
	}
	if err := in.loadUnits(ctx, b); err != nil {
		return err
	}
	start := 0
	for _, end := range b.eventEnds {
		in.convertEvent(b, start, end)
		start = end
	}
	return nil
}

// loadUnits reads the units of the batch's sources that the cache lacks.
func (in *intake) loadUnits(ctx context.Context, b *batch) error {
	c := in.units
	if c.none {
		return nil
	}
	var missing []string
	for _, end := range b.eventEnds {
		source := b.readings[end-1].Source
		if _, cached := c.sources[in.unitKey(source)]; !cached {
			missing = append(missing, source)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	missing = slices.Compact(missing)
	found, err := in.host.readUnits(ctx, missing)
	if err != nil {
		return err
	}
	if c.none = found.None; c.none {
		return nil
	}
	for _, source := range missing {
		c.put(in.unitKey(source), found.Of[source])
	}
	return nil
}

// convertEvent is convertUnits for the readings from start to end.
func (in *intake) convertEvent(b *batch, start, end int) {
	c, source := in.units, b.readings[start].Source
	var known reading.ChannelUnits
	if len(c.sources) > 0 {
		known = c.sources[in.unitKey(source)]
	}
	if len(known) == 0 && !slices.ContainsFunc(b.readings[start:end], func(r tsdb.Reading) bool { return r.Unit != "" }) {
		return
	}
	var meanings reading.Meanings
	if typ, _, _ := strings.Cut(source, ":"); len(in.meanings[typ]) > 0 && in.settings.Table.IsDevice(source) {
		meanings = in.meanings[typ]
	}
	var changed reading.ChannelUnits // a copy of known
	for i := start; i < end; i++ {
		r := &b.readings[i]
		before := known[r.Channel]
		own := before.After(r.Unit, b.lasting[i])
		if own != before && (before.Unit != "" || len(known) < tsdb.MaxPerSource) {
			if changed == nil {
				changed = reading.ChannelUnits{}
				maps.Copy(changed, known)
			}
			changed[strings.Clone(r.Channel)], known = own, changed
			b.units[i], b.urgent = own, true // alarms and routes look the unit up
		}
		if own.Unit != "" && r.Text == "" {
			if number, converted := own.Convert(r.Value, r.Unit, meanings.Of(r.Channel)); converted {
				r.Value, r.Residue = number, 0
			}
		}
		r.Unit = own.Unit
	}
	if changed != nil {
		c.put(in.unitKey(source), changed)
	}
	b.named[start] = known
}

// forgetUnstoredUnits drops the sources whose new units came with readings that the history has refused.
func (in *intake) forgetUnstoredUnits(b *batch, outcomes []tsdb.Outcome) {
	in.units.mu.Lock()
	defer in.units.mu.Unlock()
	for i, u := range b.units {
		if u.Unit != booleanUnit && i < len(outcomes) && !outcomes[i].Kept() {
			delete(in.units.sources, in.unitKey(b.readings[i].Source))
			in.units.none = false
		}
	}
}
