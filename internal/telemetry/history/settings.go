package history

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	maxTopics  = 20
	maxFilters = 50 // beyond that, the recorder takes all topics and sorts them out
)

// Settings say what an organisation records, and for how long.
type Settings struct {
	Enabled bool
	Devices bool     // all its sources are devices; otherwise they are mapped devices and topics
	Topics  []string // filters for the topics that belong to no device
	// MappedOnly says that without filters it records none of those topics, instead of all.
	MappedOnly bool
	// Keep is the retention that applies; see Effective.
	Keep tsdb.Retention
	// Thinned says what has given way, although Keep would have kept it.
	Thinned records.ThinnedHistory
	// Table says which device a topic belongs to.
	Table *mapping.Table

	chosen tsdb.Retention // the values of Keep that the owner has set; 0 for the others

	deleted deletedPeriods
}

// A Change changes the settings whose fields are not zero.
type Change struct {
	Enabled *bool
	Topics  []string
	Keep    tsdb.Retention

	MappedOnly bool // record only devices
}

// asksForAllTopics reports whether turning the history on also means the topics that belong to no device. It does where
// nothing else could be meant, as no type has a mapping, and in an export, which would state mapped_only otherwise.
func (c Change) asksForAllTopics(ctx context.Context, table *mapping.Table) bool {
	if c.Enabled == nil || !*c.Enabled {
		return false
	}
	return resource.IsImporting(ctx) || !table.Standard().All && len(table.Mapped()) == 0
}

// filters returns what to subscribe to. Mappings need their topics while history is off too.
func (s Settings) filters() []string {
	all := slices.Concat(s.Table.Filters(), s.Table.NearMissFilters(), s.topicFilters())
	if s.Enabled {
		all = append(all, s.Table.StandardEventFilters()...)
	}
	if len(all) > maxFilters || slices.Contains(all, "#") {
		return s.Table.AllFilters()
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// topicFilters returns the filters for what is recorded by topic.
func (s Settings) topicFilters() []string {
	switch {
	case !s.Enabled || s.Devices:
		return nil
	case len(s.Topics) == 0 && !s.MappedOnly:
		return []string{"#"}
	}
	return s.Topics
}

// sameRecording reports whether two settings record the same, however long they keep it.
func (s Settings) sameRecording(other Settings) bool {
	return s.Enabled == other.Enabled && slices.Equal(s.topicFilters(), other.topicFilters()) && s.Table.Equal(other.Table) &&
		maps.EqualFunc(s.deleted, other.deleted, slices.Equal)
}

func (s Settings) check() error {
	if s.Devices && len(s.Topics) > 0 {
		return errs.E(errs.Invalid, "topics: this organisation has only the standard topics, whose events it records; leave them out")
	}
	for _, t := range s.Topics {
		if _, err := topic.ParseFilter(t); err != nil || len(s.Topics) > maxTopics || strings.Contains(t, "\n") || strings.HasPrefix(t, "$") {
			return errs.E(errs.Invalid, "topics: give at most %d filters such as sensors/#, not %.60q", maxTopics, t)
		}
	}
	return nil
}

// readSettings returns the settings of one organisation or, with "", of all.
func (s *Service) readSettings(ctx context.Context, only auth.OrgID) (map[auth.OrgID]Settings, error) {
	return store.Read(ctx, s.DB, func(tx *store.Tx) (map[auth.OrgID]Settings, error) {
		return settingsIn(ctx, tx, only)
	})
}

func settingsIn(ctx context.Context, tx *store.Tx, only auth.OrgID) (map[auth.OrgID]Settings, error) {
	stored, err := records.ReadHistorySettings(ctx, tx, only)
	if err != nil {
		return nil, err
	}
	specs, err := records.ReadTableSpecs(ctx, tx, only)
	if err != nil {
		return nil, err
	}
	decoders, err := records.ReadDecoders(ctx, tx, only)
	if err != nil {
		return nil, err
	}
	deleted, err := readGuarded(ctx, tx, only)
	if err != nil {
		return nil, err
	}
	all := map[auth.OrgID]Settings{}
	for _, h := range stored {
		table, err := specs[h.Org].Table()
		if err != nil {
			return nil, err
		}
		all[h.Org] = Settings{
			Enabled:    h.Enabled,
			Devices:    table.OnlyStandard(),
			Topics:     strings.FieldsFunc(h.Topics, func(r rune) bool { return r == '\n' }),
			MappedOnly: h.MappedOnly,
			Table:      table.WithDecoders(decoders[h.Org]),
			Keep:       Effective(chosenIn(h)),
			Thinned:    h.Thinned,
			chosen:     chosenIn(h),
			deleted:    deleted[h.Org],
		}
	}
	return all, nil
}

// Settings returns an organisation's settings.
func (s *Service) Settings(ctx context.Context, a iam.Actor, org auth.OrgID) (Settings, error) {
	if err := s.Access.May(ctx, a, org, rbac.OrgRead, rbac.Shared); err != nil {
		return Settings{}, err
	}
	all, err := s.readSettings(store.ForOrg(ctx, string(org)), org)
	return all[org], err
}

// Configure changes the settings, and returns once they apply. Turning history off
// keeps what was recorded.
func (s *Service) Configure(ctx context.Context, a iam.Actor, org auth.OrgID, c Change) (set Settings, err error) {
	if err := s.mayManage(ctx, a, org); err != nil {
		return set, err
	}
	ctx = store.ForOrg(ctx, string(org))
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := restoreChoicesOf(ctx, tx, org); err != nil {
			return err
		}
		all, err := settingsIn(ctx, tx, org)
		if err != nil {
			return err
		}
		set = all[org]
		set.chosen, err = choose(set.chosen, c.Keep)
		if err != nil {
			return err
		}
		keep := Effective(set.chosen)
		if c.Keep.Raw == 0 && keep.Raw < set.Keep.Raw { // single readings go only if they are named
			return errs.E(errs.Invalid, "retention must not shrink from single readings to their aggregates; also give raw_days (--raw-days), at most %d", keep.Raw)
		}
		set.Keep = keep
		if c.Enabled != nil {
			set.Enabled = *c.Enabled
		}
		if c.Topics != nil {
			set.Topics, set.MappedOnly = c.Topics, false
		}
		if c.MappedOnly || set.Devices {
			set.MappedOnly = true
		} else if c.asksForAllTopics(ctx, set.Table) {
			set.MappedOnly = false
		}
		if err := set.check(); err != nil {
			return err
		}
		if !set.sameRecording(all[org]) {
			if err := s.watcher.Reconfigured(ctx, tx, org); err != nil {
				return err
			}
		}
		k, topics := set.Keep, strings.Join(set.Topics, "\n")
		err = records.WriteHistorySettings(ctx, tx, records.HistorySettings{
			Org:        org,
			Enabled:    set.Enabled,
			Topics:     topics,
			MappedOnly: set.MappedOnly,
			RawDays:    set.chosen.Raw,
			MinuteDays: set.chosen.Minutes,
			HourDays:   set.chosen.Hours,
			DayDays:    set.chosen.Days,
		})
		if err != nil {
			return err
		}
		return audit.Append(ctx, tx, event(a, org, UpdateAction, string(org),
			map[string]any{"enabled": set.Enabled, "topics": topics, "raw_days": k.Raw, "minute_days": k.Minutes, "hour_days": k.Hours, "day_days": k.Days}))
	})
	if err != nil {
		return set, err
	}
	err = s.follow(ctx, org)
	if c.Keep != (tsdb.Retention{}) {
		s.try(ctx, "expire readings", s.Store.Expire(ctx, org, set.Keep, time.Now()))
	}
	return set, err
}

// TypeChanged has the recorder follow a change of a device type.
func (s *Service) TypeChanged(ctx context.Context, c devices.TypeChange) {
	ctx = store.ForOrg(context.WithoutCancel(ctx), string(c.Org))
	s.meanings.Delete(c.Org)
	if c.Mapped {
		s.Mapper.Adopt(c.Org, c.Type)
	}
	set, err := s.SettingsOf(ctx, c.Org)
	if err == nil && set.Devices && !c.Decoder && !c.Standard {
		return // its topics are the same
	}
	s.try(ctx, "follow a device type", errors.Join(err, s.follow(ctx, c.Org)))
}

func event(a iam.Actor, org auth.OrgID, action, target string, detail map[string]any) audit.Event {
	return audit.Event{Org: org, Actor: a.Principal, Action: action, Target: target, Detail: detail, Address: a.Address, RequestID: a.RequestID}
}
