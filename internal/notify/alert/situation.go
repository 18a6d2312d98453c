package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxGroupsShown is how many of a device's groups a message names.
const maxGroupsShown = 5

// A situation is the context that a message to a person gives in addition to its stored notice. It is read when
// the message is sent, and has only data that the recipient may see.
type situation struct {
	Readings
	DeviceLabel
	zone *time.Location

	raised, cleared time.Time // of the alarm; zero: unknown, or not yet
	acknowledged    bool
	raisedAgain     bool // a later alarm of the same rule and device stands

	delayed bool           // the message is sent a while after what it reports
	unheard bool           // it is an all-clear, and the recipient has not heard of the alarm
	earlier []CurrentAlarm // earlier alarms that were raised and cleared without a notification

	// These are for a count.
	sample []string // a few devices, with their names and readings
	tally  *Tally   // nil unless it was counted again

	excluded    bool // the recipient no longer hears of the device
	commandLine bool // the recipient can acknowledge with keepmq
}

// A DeviceLabel has the names by which people know a device.
type DeviceLabel struct {
	Name   string // its description; may be empty
	Place  string
	Groups []string // their names
}

// Title returns a device's name with its source, as in "Ice cream (fz:f37)".
func (l DeviceLabel) Title(source string) string {
	if l.Name == "" {
		return source
	}
	return safetext.Chars(l.Name, 60) + " (" + source + ")"
}

// LabelOf returns what r may know of a device's name and groups.
func (s *Service) LabelOf(ctx context.Context, r *Recipient, device *devices.Facts) (label DeviceLabel, err error) {
	if device == nil || !r.mayReadDevice(device) {
		return label, nil
	}
	var info records.DeviceInfo
	_ = json.Unmarshal([]byte(device.Info), &info) // a device without details has no JSON
	label.Name, label.Place = info.Description, info.DescriptiveLocation
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		label.Groups = nil
		for _, id := range slices.Sorted(slices.Values(device.Groups)) {
			if !r.mayKnowGroup(id) || len(label.Groups) == maxGroupsShown {
				continue
			}
			group, err := records.ReadGroup(ctx, tx, r.Org, id)
			if errs.CodeOf(err) == errs.NotFound {
				continue
			}
			if err != nil {
				return err
			}
			label.Groups = append(label.Groups, cmp.Or(group.Name, id))
		}
		return nil
	})
	return label, err
}

func (r *Recipient) mayReadDevice(device *devices.Facts) bool {
	if r.Person == "" {
		return r.MaySeeReadings(device) // only this right is stored for whoever set the destination
	}
	return r.Excludes(device) == "" && devices.ReachOf(r.member, rbac.DeviceRead).Covers(device)
}

// mayKnowGroup keeps the names of other customers' groups from a recipient that hears of only some devices.
func (r *Recipient) mayKnowGroup(id string) bool {
	switch {
	case strings.HasPrefix(id, records.GatewayGroups):
		return false
	case r.Person != "":
		return devices.ReachOf(r.member, rbac.DeviceRead).CoversGroup(id)
	}
	return !r.Scoped() || slices.Contains(r.groups, id)
}

// zoneOf returns the time zone of some hours, or nil.
func zoneOf(text string) *time.Location {
	words := strings.Fields(text)
	if len(words) == 0 {
		return nil
	}
	zone, err := zones.Load(words[len(words)-1])
	if err != nil {
		return nil
	}
	return zone
}

// zoneFor returns the zone of r's hours, of the rule's, or of another contact's. Without any, it is the server's.
// Messages name the zone with each time.
func (s *Service) zoneFor(ctx context.Context, r *Recipient, ruleHours string) (*time.Location, error) {
	if zone := cmp.Or(zoneOf(r.Hours), zoneOf(ruleHours)); zone != nil {
		return zone, nil
	}
	const q = `SELECT options FROM contact WHERE org = $1 AND options LIKE '%"hours":%' ORDER BY id LIMIT 1`
	stored, err := store.Column[string](ctx, s.DB, q, r.Org)
	var other Options
	if len(stored) > 0 {
		_ = json.Unmarshal([]byte(stored[0]), &other) // a damaged contact has no hours
	}
	return cmp.Or(zoneOf(other.Hours), time.Local), err
}

// describeAlarm fills in the situation of a single alarm.
func (s *Service) describeAlarm(ctx context.Context, p *payload, r *Recipient, now CurrentAlarm) (err error) {
	n := p.Data.Alarm
	x := &n.shown
	x.raised, x.cleared = now.Raised, now.Cleared
	x.acknowledged = now.Source != "" && !now.Active && now.Cleared.IsZero()
	x.excluded = r.Excludes(now.Device) != ""
	x.raisedAgain = now.Successor != "" && !x.excluded
	x.commandLine = r.Person != "" && !r.Scoped() && r.MayAcknowledge(now.Device)
	if x.DeviceLabel, err = s.LabelOf(ctx, r, now.Device); err != nil {
		return err
	}
	var clearing *AlarmNotice
	if p.Type == typeResolved {
		clearing = n
	}
	if now.Source != "" && now.Source == n.Device { // otherwise its device was deleted, and the name may be another's
		x.Readings = s.Alarms.Readings(ctx, r.Org, now.Notice, clearing)
	}
	if prompt := !x.delayed && n.Raised.IsZero(); prompt && p.reported() != "" {
		x.Now = p.reported() // the history may not have that reading yet
	}
	if !r.MaySeeReadings(now.Device) {
		x.Readings = Readings{Label: x.Label, Condition: x.Condition, Hours: x.Hours}
	} else {
		x.Condition = cmp.Or(x.Matching, x.Condition)
		if now.Device != nil && r.mayReadDevice(now.Device) {
			x.Inputs = append(x.Inputs, x.Metadata...)
		}
		listed := x.listedEarlier()
		for i := range listed {
			listed[i].reading = s.Alarms.Readings(ctx, r.Org, listed[i].Notice, nil).Then
		}
	}
	x.zone, err = s.zoneFor(ctx, r, x.Hours)
	return err
}

// describeSampled adds one of a count's devices to its situation.
func (s *Service) describeSampled(ctx context.Context, x *situation, r *Recipient, now CurrentAlarm) error {
	label, err := s.LabelOf(ctx, r, now.Device)
	if err != nil {
		return err
	}
	readings := s.Alarms.Readings(ctx, r.Org, now.Notice, nil)
	x.Condition, x.Hours = readings.Condition, readings.Hours
	text := label.Title(now.Source)
	if readings.Now != "" && !readings.Silent && r.MaySeeReadings(now.Device) {
		text += " at " + readings.Now
	}
	x.sample = append(x.sample, text)
	for _, group := range label.Groups {
		if !slices.Contains(x.Groups, group) && len(x.Groups) < maxGroupsShown {
			x.Groups = append(x.Groups, group)
		}
	}
	return nil
}
