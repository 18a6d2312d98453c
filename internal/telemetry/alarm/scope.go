package alarm

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	// refreshEvery is how often a board looks for changed groups and deleted devices.
	refreshEvery = 3 * time.Second
	// orphanAfter is how long a source without a device must be silent for its alarms to
	// clear. Applications may publish for devices that are not registered.
	orphanAfter = time.Minute
)

// Why an alarm clears, other than by a new reading that is within its rule.
const (
	reasonRuleDeleted    = "its rule was deleted"
	reasonEdited         = "its rule was changed"
	reasonNotCovered     = "its rule no longer covers the device"
	reasonDeviceDeleted  = "its device was deleted"
	reasonHandedOver     = "its device was handed over"
	reasonDeviceDisabled = "its device was disabled"
	reasonHistoryDeleted = "its history was deleted"
	reasonFormulaRemoved = "its formula was removed"
	reasonContinued      = "its readings go on in the channel without the label"
	reasonCrossed        = "its value went beyond the other limit"
)

// hasMembers reports whether the rule's devices depend on the registry.
func (r *Rule) hasMembers() bool { return r.Group != "" || r.Where != "" }

// selects reports whether a source is the rule's device, of its type, and among members unless that is nil.
func (r *Rule) selects(source string, members *devices.Matcher) bool {
	if slices.Contains(r.Reused, source) {
		return false
	}
	if r.Source != "" {
		return source == r.Source
	}
	if r.Type != "" && !strings.HasPrefix(source, r.Type+":") {
		return false
	}
	return members == nil || members.Has(source)
}

// membersAmong returns those of the sources that are devices, are in the rule's group and meet its Where.
func (r *Rule) membersAmong(ctx context.Context, tx *store.Tx, org auth.OrgID, sources []string) (*devices.Matcher, error) {
	if isGone, err := r.groupIsGone(ctx, tx, org); err != nil || isGone {
		return noMembers(), err
	}
	selection, err := devices.WholeOrg(org).Select(ctx, tx, selector.Selector{Where: r.Where})
	if err != nil {
		return nil, err
	}
	selection.Group = r.Group // Select would refuse one that is gone
	names, err := selection.Among(ctx, tx, records.SplitNames(sources))
	return &devices.Matcher{Within: []nameset.Union{{nameset.Of(records.JoinNames(names)...)}}}, err
}

// members returns the devices of a rule's group and Where. A group that is gone has none.
// A group that is still being filled has none either, and then complete is false.
func (s *Service) members(ctx context.Context, org auth.OrgID, r *Rule) (_ *devices.Matcher, complete bool, err error) {
	if !r.hasMembers() {
		return &devices.Matcher{}, true, nil
	}
	m, err := s.Devices.Matcher(ctx, devices.WholeOrg(org), selector.Selector{Group: r.Group, Where: r.Where})
	if code := errs.CodeOf(err); code == errs.NotFound || code == errs.Conflict {
		return noMembers(), code == errs.NotFound, nil
	}
	if err != nil {
		return nil, false, err
	}
	if isGone, err := r.groupIsGone(ctx, s.DB, org); err != nil || isGone { // asked last, so that m is not of a later group
		return noMembers(), true, err
	}
	return &m, true, nil
}

func noMembers() *devices.Matcher { return &devices.Matcher{Within: []nameset.Union{{nameset.Set{}}}} }

// followMembers updates a rule for the devices that have joined or left it.
func (s *Service) followMembers(ctx context.Context, b *board, r *running) error {
	if !r.hasMembers() {
		return nil
	}
	members, complete, err := s.members(ctx, b.org, &r.Rule)
	if err != nil || !complete {
		return err
	}
	b.mu.Lock()
	before, changed := r.members, r.recheck
	r.members, r.recheck = members, nil
	reload := before == nil || len(before.Within) != len(members.Within)
	r.loading = r.loading || reload
	same := func(x, y nameset.Union) bool { return x[0].Same(y[0]) }
	if reload || !slices.EqualFunc(before.Within, members.Within, same) {
		b.version.Add(1)
	}
	b.mu.Unlock()
	if reload {
		return nil
	}
	return s.reviewInBatches(ctx, b, r, append(changed, diffMembers(before, members)...))
}

// diffMembers returns the sources that may have joined or left. Both must have the same number of sets.
func diffMembers(before, after *devices.Matcher) (changed []string) {
	for i, union := range after.Within {
		changed = append(changed, union[0].Diff(before.Within[i][0])...) // one group or condition is one set
	}
	return changed
}

// clearOrphans clears a rule's alarms of deleted devices.
func (s *Service) clearOrphans(ctx context.Context, b *board, r *running) error {
	return s.eachFiring(ctx, b.org, &r.Rule, func(sources []string) error {
		found, err := devices.Of(b.org, "", "").Among(ctx, s.DB, records.SplitNames(sources))
		if err != nil || len(found) == len(sources) {
			return err
		}
		orphans := nameset.Of(sources...).With(nil, records.JoinNames(found))
		return s.withRule(ctx, b, r, func() error {
			var changes []change
			for source := range orphans.All() {
				w := r.watches.find(source)
				if w != nil && b.settings.Table.IsDevice(source) && s.now().UnixMilli()-w.heard >= orphanAfter.Milliseconds() {
					changes = r.drop(changes, source, reasonDeviceDeleted)
				}
			}
			return s.apply(ctx, b.org, changes)
		})
	})
}

// Deleting implements history.Watcher. The alarms of the deleted channels clear, and their
// silence raises none until they have a new reading.
func (s *Service) Deleting(ctx context.Context, org auth.OrgID, name tsdb.Name, remove func() error) error {
	return s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
		var changes []change
		var named []*running
		for r := range b.all {
			if name.Channel != "" && name.Channel != r.Channel {
				continue
			}
			if r.loading { // it may have an alarm, but no watch yet
				l := s.newLoader(b)
				if err := l.review(ctx, r, []string{name.Source}, false); err != nil {
					return err
				}
				changes = append(changes, l.changes...)
			}
			changes = r.drop(changes, name.Source, reasonHistoryDeleted)
			if r.Source == name.Source && r.Silent != 0 && !r.Retired {
				named = append(named, r)
			}
		}
		if err := s.retire(ctx, org, named); err != nil {
			return err
		}
		if err := s.apply(ctx, org, changes); err != nil {
			return err
		}
		if name.Channel == "" {
			if err := s.deleteIfOrphaned(ctx, org, name.Source); err != nil {
				return err
			}
		}
		// The history is deleted last. After a crash before that, the alarms are raised again, and they are correct.
		return remove()
	})
}

// Uncomputed implements history.Watcher. The channel's alarms clear, since no reading would end them.
func (s *Service) Uncomputed(ctx context.Context, org auth.OrgID, typ, channel string) error {
	return s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
		for r := range b.all {
			if r.Channel != channel {
				continue
			}
			err := s.eachFiring(ctx, org, &r.Rule, func(sources []string) error {
				sources = slices.DeleteFunc(slices.Clone(sources), func(source string) bool { return !strings.HasPrefix(source, typ+":") })
				l := s.newLoader(b)
				if r.loading { // they may have no watches yet
					if err := l.review(ctx, r, sources, false); err != nil {
						return err
					}
				}
				changes := l.changes
				for _, source := range sources {
					changes = r.drop(changes, source, reasonFormulaRemoved)
				}
				return s.apply(ctx, org, changes)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// retire stops rules from expecting a first reading of the device that they name.
func (s *Service) retire(ctx context.Context, org auth.OrgID, rules []*running) error {
	for _, r := range rules {
		r.Retired = true
		text, err := json.Marshal(r.Rule)
		if err != nil {
			return err
		}
		err = s.DB.Update(ctx, func(tx *store.Tx) error {
			return store.Exec(ctx, tx, `UPDATE alarm_rule SET definition = $3 WHERE org = $1 AND name = $2`, org, r.Name, string(text))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
