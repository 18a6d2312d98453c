package alarm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// linkLife is how long an alarm's links keep working after it has cleared.
	linkLife = 7 * 24 * time.Hour
	// maxLinkedDevices is how many devices the page of a count's link names.
	maxLinkedDevices = 20
)

var errInvalidLink = errs.E(errs.NotFound, "this link is incomplete, or no longer valid; sign in to see the alarm")

// A LinkedAlarm is the content of the page /ack/ORG/ID/PROOF: an alarm, or a bundle shown as one alarm. It reveals no more than a message.
type LinkedAlarm struct {
	Alarm
	Device alert.DeviceLabel
	Latest string // the channel's reading now, if that differs from the one in the summary

	// These are for a bundle.
	Bundled bool
	Active  int      // how many of its alarms the link would acknowledge
	Devices []string // the first of those

	holder *alert.Recipient
}

// Linked returns what a link is about, and changes nothing.
func (s *Service) Linked(ctx context.Context, org auth.OrgID, id, proof string) (LinkedAlarm, error) {
	if !safetext.IsLine(id, 100) || !safetext.IsLine(string(org), 100) {
		return LinkedAlarm{}, errInvalidLink
	}
	ctx = iam.ForOrg(ctx, org)
	enabled, err := store.Value[bool](ctx, s.DB, `SELECT CAST($1 AS TEXT) IN (`+records.EnabledOrgs+`)`, org)
	if err != nil {
		return LinkedAlarm{}, err
	}
	if !enabled {
		return LinkedAlarm{}, errInvalidLink
	}
	found, err := s.selectAlarms(ctx, `org = $1 AND id = $2 AND (cleared_at = 0 OR cleared_at > $3)`, org, id, s.now().Add(-linkLife).UnixMicro())
	if err != nil {
		return LinkedAlarm{}, err
	}
	if len(found) == 0 {
		return s.linkedBundle(ctx, org, id, proof)
	}
	return s.linkedAlarm(ctx, found[0], proof)
}

func (s *Service) linkedAlarm(ctx context.Context, a Alarm, proof string) (LinkedAlarm, error) {
	facts, err := devices.ReadFacts(ctx, s.DB, a.org, a.Source)
	if err != nil {
		return LinkedAlarm{}, err
	}
	device := facts[a.Source]
	holder, err := s.Alerts.LinkHolder(ctx, a.org, a.told.ids(toContact), a.ID, proof)
	if err != nil {
		return LinkedAlarm{}, err
	}
	if holder == nil || !holder.MayAcknowledge(device) {
		return LinkedAlarm{}, errInvalidLink
	}
	x := LinkedAlarm{Alarm: a, holder: holder}
	x.AcknowledgedBy, x.Comment = "", ""
	if x.Device, err = s.Alerts.LabelOf(ctx, holder, device); err != nil {
		return LinkedAlarm{}, err
	}
	if !holder.MaySeeReadings(device) {
		x.Summary = alert.ConditionOf(a.Summary) + "."
		return x, nil
	}
	details, err := s.Details(ctx, server, a.org, a)
	s.logDelay(ctx, err) // it can be acknowledged without its label and unit
	readings := forAlerts{s}.Readings(ctx, a.org, a.storedNotice(), nil)
	x.Summary = details[0].Condition + details[0].Raising()
	if readings.Then != "" {
		x.Summary = alert.QuoteReading(details[0].Condition, readings.Then)
	}
	if a.State != Cleared && readings.Now != readings.Then {
		x.Latest = readings.Now
	}
	return x, nil
}

// linkedBundle finds a bundle by its messages, which outlast it.
func (s *Service) linkedBundle(ctx context.Context, org auth.OrgID, id, proof string) (LinkedAlarm, error) {
	messages, err := s.Alerts.AlarmDeliveries(ctx, org, []string{id})
	if err != nil {
		return LinkedAlarm{}, err
	}
	if len(messages) == 0 || messages[0].Part.ID != id {
		return LinkedAlarm{}, errInvalidLink
	}
	first, last := messages[0], messages[len(messages)-1]
	holder, err := s.Alerts.LinkHolder(ctx, org, []string{first.Contact}, id, proof)
	if err != nil {
		return LinkedAlarm{}, err
	}
	if holder == nil || last.FollowUp && s.now().Sub(last.Created) > linkLife {
		return LinkedAlarm{}, errInvalidLink
	}
	x := LinkedAlarm{Alarm: Alarm{ID: id, Rule: first.Rule, Summary: first.Condition + ".", State: Cleared, org: org}, Bundled: true, holder: holder}
	err = s.eachLinked(ctx, x, func(alarms []Alarm, facts map[string]*devices.Facts) error {
		for _, a := range alarms {
			x.State = Acknowledged
			if a.State != Active {
				continue
			}
			x.Active++
			if len(x.Devices) == maxLinkedDevices {
				continue
			}
			label, err := s.Alerts.LabelOf(ctx, holder, facts[a.Source])
			if err != nil {
				return err
			}
			x.Devices = append(x.Devices, label.Title(a.Source))
		}
		return nil
	})
	if x.Active > 0 {
		x.State = Active
	}
	if more := x.Active - len(x.Devices); more > 0 {
		x.Devices = append(x.Devices, fmt.Sprintf("and %d more", more))
	}
	return x, err
}

// eachLinked calls fn with batches of the standing alarms of a bundle that the holder of its link may acknowledge.
// They have only their Source and State.
func (s *Service) eachLinked(ctx context.Context, x LinkedAlarm, fn func([]Alarm, map[string]*devices.Facts) error) error {
	const q = `SELECT source, state FROM alarm WHERE org = $1 AND rule = $2 AND cleared_at = 0 AND source > $3 AND told LIKE $4 ORDER BY source LIMIT $5`
	fields := func(a *Alarm) []any { return []any{&a.Source, &a.State} }
	for after := ""; ; {
		page, err := store.Collect(ctx, s.DB, fields, q, x.org, x.Rule, after, toldPattern(inBundle, x.ID), s.batch)
		if err != nil || len(page) == 0 {
			return err
		}
		after = page[len(page)-1].Source
		facts, err := devices.ReadFacts(ctx, s.DB, x.org, sourcesOfAlarms(page)...)
		if err != nil {
			return err
		}
		page = slices.DeleteFunc(page, func(a Alarm) bool { return !x.holder.MayAcknowledge(facts[a.Source]) })
		if err := fn(page, facts); err != nil {
			return err
		}
	}
}

func sourcesOfAlarms(alarms []Alarm) []string {
	sources := make([]string, len(alarms))
	for i, a := range alarms {
		sources[i] = a.Source
	}
	return sources
}

// AcknowledgeLinked acknowledges the active alarms of a link in the name of the link's contact.
// from is the address that the request came from.
func (s *Service) AcknowledgeLinked(ctx context.Context, org auth.OrgID, id, proof, from string) error {
	x, err := s.Linked(ctx, org, id, proof)
	if err != nil || x.State != Active {
		return err
	}
	ctx = iam.ForOrg(ctx, org)
	by := x.holder.Actor(from)
	if x.Bundled {
		return s.acknowledgeBundle(ctx, x, by)
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := s.followAlert(ctx, tx, by, org, x.ID, true); err != nil {
			return err
		}
		return s.Alerts.AlarmAcknowledged(ctx, tx, org, x.ID, by.Principal)
	})
}

func (s *Service) acknowledgeBundle(ctx context.Context, x LinkedAlarm, by iam.Actor) error {
	err := s.eachLinked(ctx, x, func(alarms []Alarm, _ map[string]*devices.Facts) error {
		_, err := s.acknowledgeBatch(ctx, by, x.org, Acknowledgement{Rule: x.Rule}, sourcesOfAlarms(alarms))
		return err
	})
	if err != nil {
		return err
	}
	active, err := store.Column[string](ctx, s.DB, activeAfter, x.org, x.Rule, "", 1)
	if err != nil || len(active) > 0 {
		return err
	}
	return s.acknowledgeStorm(ctx, by, x.org, x.Rule)
}
