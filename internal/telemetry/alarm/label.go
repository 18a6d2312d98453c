package alarm

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// displays returns a function that looks up how a device's type describes a channel, if it does. If that
// fails, the alarm is still raised, and names the bare channel.
func (s *Service) displays(ctx context.Context, org auth.OrgID) func(source, channel string) *history.Display {
	ofType := map[string]map[string]history.Display{}
	return func(source, channel string) *history.Display {
		typ, _, typed := strings.Cut(source, ":")
		if !typed || auth.CheckName("type", typ) != nil {
			return nil // the source is a topic
		}
		if _, known := ofType[typ]; !known {
			displays, err := s.History.TypeDisplays(ctx, server, org, typ)
			if unlessHidden(err) != nil && ctx.Err() == nil {
				s.Log.Warn("cannot read the labels for an alarm's notice", "org", org, "err", err)
			}
			ofType[typ] = displays
		}
		if display, found := ofType[typ][channel]; found {
			return &display
		}
		for plain := range reading.PlainNames(channel) {
			if display, found := ofType[typ][plain]; found {
				return withLabel(&display, channel[len(plain):])
			}
		}
		return nil
	}
}

// withLabel returns the display of a channel for one of its parts. Both may be empty.
func withLabel(display *history.Display, part string) *history.Display {
	if display == nil || display.Label == "" || part == "" {
		return display
	}
	own := *display
	own.Label += " " + part
	return &own
}

// labelNotice adds the channel's label, unit and state name, unless display is nil.
// The reading keeps all its digits: a rounded one could seem to be within the limit.
func labelNotice(n *alert.AlarmNotice, r *Rule, display *history.Display) {
	if display == nil {
		return
	}
	r = r.on(n.Device, display.Unit)
	n.Label, n.Unit = display.Label, display.Unit
	n.StateName = display.States[cmp.Or(n.Text, string(n.Value))]
	if n.Condition == r.PublicCondition() { // otherwise the rule has changed since the alarm was raised
		n.LabelledCondition = r.describeAs(cmp.Or(display.Label, r.Channel), "matching the rule", withUnit(cmp.Or(display.Unit, r.Unit)))
	}
}

// Labels holds the display settings of device types, by type and channel.
type Labels map[string]map[string]history.Display

// within returns the labels of the types that a rule may cover.
func (all Labels) within(r Rule) Labels {
	typ, _, named := strings.Cut(r.Source, ":")
	if !named {
		typ = r.Type
	}
	if typ == "" {
		return all
	}
	return Labels{typ: all[typ]}
}

// Of returns the label and the unit of a rule's channel. Unless the rule's types agree on them, it returns the channel's name.
func (all Labels) Of(r Rule) (label, unit string) {
	for _, displays := range all.within(r) {
		d, found := displays[r.Channel]
		if !found {
			continue
		}
		d.Label = cmp.Or(d.Label, r.Channel)
		if label != "" && (d.Label != label || d.Unit != unit) {
			return r.Channel, ""
		}
		label, unit = d.Label, d.Unit
	}
	return cmp.Or(label, r.Channel), unit
}

// Condition is Rule.Condition with the label and the unit, as in "Temperature above 8 °C".
func (all Labels) Condition(r Rule) string {
	label, unit := all.Of(r)
	return r.describeAs(label, "equals "+safetext.Quote(r.Equals), withUnit(cmp.Or(r.Unit, unit)))
}

func withUnit(unit string) func(float64) string {
	return func(v float64) string { return strings.TrimSpace(number(v) + " " + unit) }
}

// labelled returns the channels that have r.Channel as their label. It prefers channels that the rule's devices have sent.
func (s *Service) labelled(ctx context.Context, reader *history.Reader, r Rule) ([]string, error) {
	all, err := reader.AllDisplays(ctx)
	if err != nil {
		return nil, err
	}
	var names, sent []string
	for _, displays := range Labels(all).within(r) {
		for name, d := range displays {
			if d.Label != "" && strings.EqualFold(d.Label, r.Channel) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	if len(names) > maxSampled {
		return names[:maxSampled], nil
	}
	for _, name := range names {
		found, err := s.sample(ctx, reader, r, name, 1)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			sent = append(sent, name)
		}
	}
	if len(sent) > 0 {
		return sent, nil
	}
	return names, nil
}

// ChannelFor returns the channel that a person means by r.Channel, which may be a label. A channel's own name wins over a label.
// Create and Update do not call it: programs and configuration files must read back what they have written.
func (s *Service) ChannelFor(ctx context.Context, a iam.Actor, org auth.OrgID, r Rule) (string, error) {
	reader, err := s.mayDefine(ctx, a, org)
	if err != nil {
		return "", err
	}
	r.Where = ""                                                 // it has not been checked yet
	if source, err := reader.Source(ctx, r.Source); err == nil { // saving the rule reports a wrong one
		r.Source = source
	}
	names, err := s.labelled(ctx, reader, r)
	if err != nil || len(names) == 0 {
		return r.Channel, err
	}
	own, err := s.sample(ctx, reader, r, r.Channel, 1)
	if err != nil || len(own) > 0 {
		return r.Channel, err
	}
	if len(names) > 1 {
		return r.Channel, errs.E(errs.Invalid, "channel is the label of several channels; enter one of their names: %s", strings.Join(names, ", "))
	}
	return names[0], nil
}
