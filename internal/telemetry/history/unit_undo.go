package history

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// PastConvert without a scale says that the devices now send the new unit. If they do not, the channel has converted readings
// before that time, and unconverted ones after it. Converting all of them back would spoil the later ones. So the channel
// remembers such a change, and PastUndo converts back only what was converted.

// An Unscaled is a channel's last change of unit, if that has converted the past and left new readings as they are sent.
type Unscaled struct {
	From string `json:"from"`
	At   int64  `json:"at"` // Unix milliseconds
}

// resolveUndo turns PastUndo into the change that it stands for.
func (s *Service) resolveUndo(
	ctx context.Context, org auth.OrgID, typ string, displays map[string]Display, stated PastStatement,
) (map[string]Display, PastStatement, error) {
	ctx = iam.ForOrg(ctx, org)
	stored, err := store.Read(ctx, s.DB, func(tx *store.Tx) (map[string]Display, error) { return readDisplays(ctx, tx, org, typ) })
	if err != nil {
		return nil, stated, err
	}
	displays = maps.Clone(displays)
	maps.DeleteFunc(displays, func(channel string, _ Display) bool { return stored[channel].Unscaled == nil })
	if len(displays) != 1 || !stated.ChangedAt.IsZero() {
		return nil, stated, errs.E(errs.Invalid, "past: undo takes back the last --past convert of one channel, and goes without changed_at; "+
			"to take back another change, give the old unit with the old scale")
	}
	for channel, d := range displays {
		last := stored[channel].Unscaled
		d.Unit = last.From
		displays[channel] = d
		stated.Past, stated.ChangedAt = PastConvert, time.UnixMilli(last.At)
	}
	return displays, stated, nil
}

// checkUnscaled refuses a change that suggests that an Unscaled one was a mistake, if readings have come since.
// Only the owner knows which unit those are in.
func (x *Redefinition) checkUnscaled(stated PastStatement) error {
	for _, channel := range slices.Sorted(maps.Keys(x.recorded)) {
		before, after := displayOf(x.before, channel), displayOf(x.after, channel)
		last := before.Unscaled
		if last == nil || !stated.ChangedAt.IsZero() || stated.Past == PastSame {
			continue
		}
		scaling, rescaled := rescaling(before, after)
		goesBack := !rescaled && SameUnit(after.Unit, last.From)
		addsScale := rescaled && SameUnit(after.Unit, before.Unit) && fits(scaling, conversionBetween(last.From, before.Unit))
		if x.recorded[channel].newest < last.At && goesBack {
			x.selfConverting[channel] = true
			continue
		}
		if !goesBack && !addsScale {
			continue
		}
		return errs.E(errs.Conflict, "the readings of %s before %s were converted from %s to %s, and later ones are recorded as they are sent. "+
			"If the devices have kept sending %[3]s, first give keepmq type channel only --past undo. If they did send %[4]s, say until when, with --changed-at",
			reading.QuoteChannel(channel), time.UnixMilli(last.At).UTC().Format(time.RFC3339), last.From, before.Unit)
	}
	return nil
}

// noteUnscaled stores or removes the Unscaled of the channels whose unit or scale has changed. left are their changes.
func (x *Redefinition) noteUnscaled(ctx context.Context, tx *store.Tx, left UnitChanges) error {
	stored, err := readDisplays(ctx, tx, x.Org, x.Type)
	if err != nil {
		return err
	}
	for channel, d := range stored {
		var next *Unscaled
		for _, c := range left {
			isOwn := c.Type != "" && (c.Channel == channel || reading.WithoutBrackets(c.Channel) == channel)
			if isOwn && c.converting && x.isUnscaled(c) {
				next = &Unscaled{From: c.Unit, At: c.At}
			}
		}
		if next == nil && (d.Unscaled == nil || !x.Step(channel).ChangesNumbers()) {
			continue
		}
		d.Unscaled = next
		if err := writeDisplay(ctx, tx, x.Org, x.Type, channel, d); err != nil {
			return err
		}
	}
	return nil
}

// isUnscaled reports whether a change converts the past only because the owner says that the devices have changed. An undo is none.
func (x *Redefinition) isUnscaled(c UnitChange) bool {
	before := displayOf(x.before, c.Channel)
	isUndo := before.Unscaled != nil && before.Unscaled.At == c.At
	return x.past == PastConvert && !isUndo && !c.isOfScale() && before.Formula == nil && !x.Step(c.Channel).rescaled && !x.selfConverting[c.Channel]
}
