package alarm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// The numbers of a rule are in its Unit or, without one, in the unit of its channel. A rule gets a Unit when its owner states one,
// or as soon as its devices may differ. It is then converted to the unit of each device type; readings are judged as they are recorded.

// on returns the rule with its numbers in the unit that a source has. Do not modify the result.
func (r *Rule) on(source string) *Rule {
	if r.ByType == nil {
		return r
	}
	typ, _, _ := strings.Cut(source, ":")
	return cmp.Or(r.ByType[typ], r.ByType[""], r)
}

// onlyType returns the one type that the rule's devices can have, or "".
func (r *Rule) onlyType() string {
	if typ, _, isDevice := strings.Cut(r.Source, ":"); isDevice {
		return typ
	}
	return r.Type
}

// equalsAmount returns Equals as a number, unless it is a text or a word such as true.
func (r *Rule) equalsAmount() (value float64, ok bool) {
	if r.Equals == "" {
		return 0, false
	}
	value, _, _, err := reading.ParseNumber(r.Equals)
	return value, err == nil
}

// hasNumbers reports whether the rule's condition has a number that is in some unit.
func (r *Rule) hasNumbers() bool {
	_, isAmount := r.equalsAmount()
	return r.needsNumbers() || isAmount
}

// converted returns a copy with other numbers. A rate and a hysteresis are differences, which take no offset.
func (r Rule) converted(value, difference func(float64) float64) Rule {
	if r.Above != nil {
		r.Above = new(value(*r.Above))
	}
	if r.Below != nil {
		r.Below = new(value(*r.Below))
	}
	if r.Rate != nil {
		r.Rate = new(difference(*r.Rate))
	}
	if v, ok := r.equalsAmount(); ok {
		r.Equals = reading.FormatNumber(value(v), 0)
	}
	r.Hysteresis = difference(r.Hysteresis)
	return r
}

// inUnit returns a copy in another unit. If the rule's own does not convert to that, the copy has the same numbers and unit.
func (r Rule) inUnit(to string) *Rule {
	r.ByType = nil
	if c, _ := unit.Between(r.Unit, to); c.Changes() {
		r = r.converted(c.Apply, c.Difference)
		r.Unit = to
	}
	return &r
}

// readUnits sets ByType and ChannelUnit. known caches the units of channels.
func (r *Rule) readUnits(ctx context.Context, tx *store.Tx, org auth.OrgID, known map[string]history.TypeUnits) (err error) {
	r.ByType, r.ChannelUnit = nil, ""
	if !r.hasNumbers() {
		return nil
	}
	units, found := known[r.Channel]
	if !found {
		units, err = history.ReadTypeUnits(ctx, tx, org, r.Channel)
		if err != nil {
			return err
		}
		known[r.Channel] = units
	}
	stated := slices.Compact(slices.Sorted(maps.Values(units.Stated)))
	if typ := r.onlyType(); typ != "" || len(stated) != 1 {
		r.ChannelUnit = units.Stated[typ]
	} else if r.Source == "" {
		r.ChannelUnit = stated[0]
	}
	if r.Unit == "" {
		return nil
	}
	byType := map[string]*Rule{"": r.inUnit(units.InName)}
	for typ, own := range units.Stated {
		byType[typ] = r.inUnit(own)
	}
	r.ByType = byType
	return nil
}

// unitsInScope returns the different units that the rule's channel has on its devices, as far as they have any.
func (r *Rule) unitsInScope(ctx context.Context, tx *store.Tx, units history.TypeUnits) ([]string, error) {
	if r.Source == "" && r.Type == "" {
		return units.Among(ctx, tx, r.Group, "")
	}
	if own := units.Of(r.onlyType()); own != "" {
		return []string{own}, nil
	}
	return nil, nil
}

// sameNumbers reports whether two rules compare one channel with the same numbers.
func sameNumbers(a, b *Rule) bool {
	same := func(x, y *float64) bool { return x == nil && y == nil || x != nil && y != nil && *x == *y }
	return a.Channel == b.Channel && a.Equals == b.Equals && same(a.Above, b.Above) && same(a.Below, b.Below) && same(a.Rate, b.Rate)
}

// prepareUnit refuses a rule whose numbers have no certain unit. An edit that leaves them and the devices alone is always accepted.
func (s *Service) prepareUnit(ctx context.Context, org auth.OrgID, r *Rule, old Rule) error {
	if !r.hasNumbers() {
		r.Unit = ""
	}
	return store.Assuming(s.DB).View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		known := map[string]history.TypeUnits{}
		if err := r.readUnits(ctx, tx, org, known); err != nil {
			return err
		}
		isUnchanged := sameNumbers(r, &old) && r.Unit == old.Unit && r.Scope() == old.Scope()
		if !r.hasNumbers() || isUnchanged || resource.IsImporting(ctx) {
			return nil
		}
		units, err := r.unitsInScope(ctx, tx, known[r.Channel])
		if err != nil {
			return err
		}
		if err := r.checkUnit(units, &old); err != nil {
			return err
		}
		// A device of a type with another unit may come later. A configuration file must read back what it has written.
		differs := func(other string) bool { return !history.SameUnit(other, units[0]) && unit.Converts(other, units[0]) }
		spans := r.Source == "" && r.Type == ""
		if r.Unit != "" || !spans || len(units) != 1 || resource.IsApplying(ctx) {
			return nil
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(known[r.Channel].Stated)), differs) {
			r.Unit = units[0]
		}
		return r.readUnits(ctx, tx, org, known)
	})
}

// checkUnit compares the rule's unit with those of its devices.
func (r *Rule) checkUnit(units []string, old *Rule) error {
	if len(units) == 0 {
		return nil
	}
	channel, listed := reading.QuoteChannel(r.Channel), strings.Join(units, " and ")
	fitsAll := func(u string) bool {
		return !slices.ContainsFunc(units, func(other string) bool { return !history.SameUnit(u, other) && !unit.Converts(u, other) })
	}
	switch {
	case !fitsAll(units[0]):
		return errs.E(errs.Invalid, "channel %s is in %s on these devices, which do not convert; make a rule for each type", channel, listed)
	case r.Unit != "" && !fitsAll(r.Unit):
		return errs.E(errs.Invalid, "unit %s does not convert to %s, which %s has; give that unit", r.Unit, listed, channel)
	case r.Unit != "":
		return nil
	case len(units) > 1:
		return errs.E(errs.Invalid, "unit is missing: %s is in %s on these devices; give the unit of the rule's numbers, as in --unit %s",
			channel, listed, units[0])
	case old.Unit != "" && sameNumbers(r, old) && !history.SameUnit(old.Unit, units[0]):
		return errs.E(errs.Invalid, "unit is missing: the rule's numbers are in %s, and %s is in %s; give the unit %[1]s, or new numbers",
			old.Unit, channel, listed)
	}
	return nil
}

// followRedefinition keeps the meaning of the rules when the units or the kinds of a type's channels change.
//
// The rules keep their versions. The board is rebuilt as after a restart, so alarms keep standing and rates get a new base.
func (s *Service) followRedefinition(ctx context.Context, tx *store.Tx, x *history.Redefinition) error {
	rules, err := readRules(ctx, tx, x.Org)
	if err != nil {
		return err
	}
	reload := false
	for _, r := range rules {
		if typ := r.onlyType(); typ != x.Type && (typ != "" || r.Source != "") {
			continue
		}
		if err := r.checkValues(ctx, tx, x); err != nil {
			return err
		}
		if !r.hasNumbers() {
			continue
		}
		step := x.Step(r.Channel)
		reload = reload || step.ChangesNumbers()
		next, err := r.following(ctx, tx, x, step)
		if err != nil {
			return err
		}
		if next.Unit == r.Unit && sameNumbers(&next, &r) && next.Hysteresis == r.Hysteresis {
			continue
		}
		text, err := json.Marshal(next)
		if err != nil {
			return err
		}
		if err := store.Exec(ctx, tx, `UPDATE alarm_rule SET definition = $3 WHERE org = $1 AND name = $2`, x.Org, r.Name, string(text)); err != nil {
			return err
		}
		detail := next.auditDetail()
		detail["condition_before"] = r.PublicCondition()
		detail["reason"] = fmt.Sprintf("its channel has changed from %q to %q on type %s", step.From, step.To, x.Type)
		if err := x.Actor.Record(ctx, tx, x.Org, "alarm.update", r.Name, detail); err != nil {
			return err
		}
	}
	if reload {
		tx.OnCommit(func() { s.Reload(x.Org) })
	}
	return nil
}

// checkValues objects if the rule would get only texts and needs numbers, or the reverse.
func (r *Rule) checkValues(ctx context.Context, tx *store.Tx, x *history.Redefinition) error {
	if x.Keeps(r.Channel, r.neededValues()) {
		return nil
	}
	covered, err := x.Covers(ctx, tx, r.Group)
	if covered {
		x.Stops(r.Channel, r.dependent())
	}
	return err
}

// following returns the rule as it must be after a step of its channel.
func (r Rule) following(ctx context.Context, tx *store.Tx, x *history.Redefinition, step history.UnitStep) (Rule, error) {
	isConfined := r.onlyType() != ""
	switch {
	case !step.ChangesNumbers():
		return r, nil
	case r.Unit == "" && !isConfined:
		return r.pinned(ctx, tx, x, step)
	case r.Unit != "" && (!isConfined || !history.SameUnit(r.Unit, step.From)):
		return r, r.checkConverts(ctx, tx, x, step)
	case resource.IsApplying(ctx) && r.Unit != "" && unit.Converts(r.Unit, step.To):
		return r, nil
	case !x.Allows(step, r.dependent()):
		if r.Unit != "" && step.Effect == history.Relabelled {
			r.Unit = step.To
		}
		return r, nil
	case resource.IsApplying(ctx) && unit.Converts(step.From, step.To): // the next apply would bring the file's numbers back
		r.Unit = step.From
		x.Pinned(ctx, r.dependent(), "unit: "+r.Unit)
		return r, nil
	}
	r = r.converted(step.Conversion.Of, step.Difference)
	if r.Unit != "" {
		r.Unit = step.To
	}
	return r, nil
}

// checkConverts objects if the rule's own unit can no longer be converted to that of a type which it covers.
func (r *Rule) checkConverts(ctx context.Context, tx *store.Tx, x *history.Redefinition, step history.UnitStep) error {
	if step.Effect == history.NoEffect || unit.Converts(r.Unit, step.To) || history.SameUnit(r.Unit, step.To) {
		return nil
	}
	if step.Effect == history.Relabelled && !(unit.Converts(r.Unit, step.From) && !unit.Same(r.Unit, step.From)) {
		return nil // its numbers have been compared as they are, and that goes on
	}
	covered, err := x.Covers(ctx, tx, r.Group)
	if covered {
		x.CannotConvert(step, r.dependent())
	}
	return err
}

// pinned gives a rule that may span types the unit that its numbers have had, if its devices may differ after the step.
func (r Rule) pinned(ctx context.Context, tx *store.Tx, x *history.Redefinition, step history.UnitStep) (Rule, error) {
	covered, err := x.Covers(ctx, tx, r.Group)
	if err != nil {
		return r, err
	}
	others, err := x.OtherUnits(ctx, tx, r.Channel, r.Group)
	if err != nil {
		return r, err
	}
	converts := covered && x.Allows(step, r.dependent())
	differs := func(other string) bool { return !history.SameUnit(other, step.From) }
	switch {
	case converts && slices.ContainsFunc(others, differs):
		x.NeedsUnit(step, r.dependent())
	case converts && !unit.Converts(step.From, step.To):
		x.CannotConvert(step, r.dependent())
	case converts:
		r.Unit = step.From
	case step.Effect != history.NoEffect && len(others) == 1 && unit.Converts(others[0], step.To) && !unit.Same(others[0], step.To):
		r.Unit = others[0]
	}
	if r.Unit != "" {
		x.Pinned(ctx, r.dependent(), "unit: "+r.Unit)
	}
	return r, nil
}
