package alert

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/hours"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Recipient is a contact with its rights and its groups as they are now. It is not modified once it is made.
type Recipient struct {
	Contact
	Label   string // its name, or that of the member whose subscription it is; see also LabelledFor
	Problem string // why it gets nothing now
	Warning string // why it may get less than its owner expects
	Capped  bool   // it has got all of its SMS of the last 24 hours
	// Destination is a short keyed hash that differs for each address, URL or chat that its messages go to.
	Destination string

	member    access.AlertRecipient
	reach     devices.Reach
	groups    []string // those of Groups that still exist
	condition selector.Condition
	hours     hours.Hours

	personRefused bool // its person may not get e-mail of the organisation now
}

// Recipients returns everybody who may be notified of an organisation's alarms, ordered by label. It checks no
// permission. Do not call it in a transaction.
func (s *Service) Recipients(ctx context.Context, org auth.OrgID) ([]*Recipient, error) {
	contacts, err := readContacts(ctx, s.DB, org, `TRUE`)
	if err != nil {
		return nil, err
	}
	return s.recipients(ctx, s.withOperators(org, contacts))
}

// withOperators adds the addresses of the server's configuration, unless they get everything already.
func (s *Service) withOperators(org auth.OrgID, contacts []Contact) []Contact {
	for _, address := range s.Operators {
		listed := func(c Contact) bool {
			everything := c.Gets == GetsAll && c.Severity == Low && len(c.Rules) == 0 && c.Hours == ""
			return everything && s.problem(&c) == "" && strings.EqualFold(c.Address, address)
		}
		if !slices.ContainsFunc(contacts, listed) {
			contacts = append(contacts, s.operator(org, address))
		}
	}
	return contacts
}

// operator returns the contact for an address of the server's configuration. It has no permissions in the organisation.
func (s *Service) operator(org auth.OrgID, address string) Contact {
	id := "operator" + hex.EncodeToString(s.Ring.MAC("alert/operator/1", []byte(address))[:4])
	return Contact{Org: org, ID: id, Format: Email, Address: address, Gets: GetsAll, Severity: Low, Withheld: withheldFrom(0),
		Traits: Traits{SkipLinks: true}, isOperator: true}
}

// contactsByID returns those of some contacts that still exist.
func (s *Service) contactsByID(ctx context.Context, from store.Viewer, org auth.OrgID, ids []string) (all []Contact, err error) {
	for some := range slices.Chunk(ids, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		where := q.In("id", some)
		found, err := readContacts(ctx, from, org, where, q.Args[1:]...)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	for _, address := range s.Operators {
		if c := s.operator(org, address); slices.Contains(ids, c.ID) {
			all = append(all, c)
		}
	}
	return all, nil
}

func (s *Service) recipients(ctx context.Context, contacts []Contact) ([]*Recipient, error) {
	all := make([]*Recipient, len(contacts))
	for i, c := range contacts {
		r, err := s.recipient(ctx, c)
		if err != nil {
			return nil, err
		}
		all[i] = r
	}
	slices.SortStableFunc(all, func(x, y *Recipient) int { return strings.Compare(strings.ToLower(x.Label), strings.ToLower(y.Label)) })
	return all, nil
}

func (s *Service) recipient(ctx context.Context, c Contact) (*Recipient, error) {
	ctx = iam.ForOrg(ctx, c.Org)
	r := &Recipient{Contact: c, Label: c.Name, hours: c.parsedHours()}
	var err error
	if r.condition, err = selector.ParseStanding(c.Where); err != nil {
		r.damaged = true
	}
	r.Problem = s.problem(&r.Contact)
	if c.Person != "" {
		r.member, err = s.Access.AlertReader(ctx, c.Org, c.Person)
		switch code := errs.CodeOf(err); {
		case code == errs.NotFound || code == errs.Denied:
			r.personRefused = true
			r.Problem = cmp.Or(r.Problem, "its person is no member with alert:read now, is locked out, or lacks a confirmed address or a required second factor")
		case errors.Is(err, sealed.ErrUnreadable):
			r.Problem = "its person's account is damaged"
		case err != nil:
			return nil, err
		}
		r.reach = devices.ReachOf(r.member, rbac.AlertRead)
	}
	r.Destination = s.destinationOf(r)
	if c.DailyCap > 0 {
		const q = `SELECT COUNT(*) >= $4 FROM alert_delivery WHERE org = $1 AND target = $2 AND state || '' = 'delivered' AND ended_at > $3
			AND next_at <> $5`
		if r.Capped, err = store.Value[bool](ctx, s.DB, q, c.Org, c.ID, s.Now().Add(-day).UnixMicro(), c.DailyCap, sentWithAnother); err != nil {
			return nil, err
		}
	}
	switch {
	case c.IsSubscription():
		r.Label = cmp.Or(r.member.Name, "a member")
	case c.isOperator:
		r.Label = "the server's operator"
	}
	if len(c.Groups) == 0 {
		return r, nil
	}
	return r, s.DB.View(ctx, func(tx *store.Tx) error { return r.findGroups(ctx, tx) })
}

// destinationOf returns r.Destination. A new token of the same service is no new destination, except for PagerDuty's routing key.
func (s *Service) destinationOf(r *Recipient) string {
	where := r.sealedURL + strings.ToLower(cmp.Or(r.member.Email, r.Address))
	if r.Format == string(chat.PagerDuty) {
		where += r.token.Reveal()
	}
	return base64.RawURLEncoding.EncodeToString(s.Ring.MAC("alert/destination/1", []byte(r.Org), []byte(where))[:3])
}

// parsedHours returns c's hours. If their time zone has become unknown, c is notified at any time.
func (c *Contact) parsedHours() hours.Hours {
	h, _ := hours.ParseZoned("hours", c.Hours)
	return h
}

// problem says why c gets nothing, as far as that does not depend on rights.
func (s *Service) problem(c *Contact) string {
	switch {
	case c.Disabled:
		return "it is disabled"
	case c.damaged:
		return "its stored settings are damaged; create it again"
	case c.Format == Email && !s.Mail.Ready():
		return "this server sends no e-mail; its administrator can set up a mail server"
	case c.Consent == Unconfirmed:
		return "its address is not confirmed yet; ask it to confirm again, or run keepmq contact test"
	case c.Consent == Unsubscribed:
		return "its address has unsubscribed; testing the contact asks it to confirm again"
	}
	return ""
}

func (r *Recipient) findGroups(ctx context.Context, tx *store.Tx) error {
	for _, id := range r.Groups {
		isGone, err := records.GroupIsGone(ctx, tx, r.Org, id, r.groupsCreated[id])
		if err != nil {
			return err
		}
		if isGone {
			r.Warning = "its group " + id + " was deleted; a new one with that id counts once you choose the contact's groups again"
			continue
		}
		r.groups = append(r.groups, id)
	}
	if len(r.groups) == 0 {
		r.Problem, r.Warning = cmp.Or(r.Problem, r.Warning), ""
	}
	return nil
}

// checkAddress warns that a member's contact has followed them to another address. Address stays as it was set, because
// a configuration file that has the old one would otherwise differ for ever.
func (r *Recipient) checkAddress(allowed rbac.Set) {
	if r.Warning != "" || r.Address == "" || r.member.Email == "" || strings.EqualFold(r.Address, r.member.Email) {
		return
	}
	r.Warning = "its person has changed their address, and its e-mails go to the new one"
	if seesAddresses(allowed) && allowed.Has(rbac.MemberRead) {
		r.Warning += ", " + r.member.Email
	}
}

// checkRules warns of a choice that no rule meets. named is the result of Alarms.NamedByRules.
func (r *Recipient) checkRules(named map[string][]string) {
	for _, rule := range r.Rules {
		if _, exists := named[rule]; !exists {
			r.Warning = "there is no alarm rule " + safetext.Quote(rule)
		}
	}
	if r.Gets != GetsNamed {
		return
	}
	for _, contacts := range named {
		if slices.Contains(contacts, r.Name) {
			return
		}
	}
	r.Warning = "no alarm rule names it yet"
	if r.Format == Email {
		r.Warning += ", so it gets only the reports of automations"
	}
}

// checkLastDelivery warns if a message has failed and still waits, or else if the latest attempted message has not arrived.
func (r *Recipient) checkLastDelivery(ctx context.Context, db store.DB) error {
	const q = `SELECT ` + deliveryColumns + ` FROM alert_delivery
		WHERE org = $1 AND target = $2 AND (state = 'delivered' OR last_error <> '' AND attempts > 0) AND state <> 'withdrawn'
		ORDER BY state = 'waiting' DESC, id DESC LIMIT 1`
	return db.View(ctx, func(tx *store.Tx) error {
		last, err := sealed.List(ctx, tx, (*Delivery).scan, q, r.Org, r.delivery().storedTarget(tx))
		if len(last) > 0 && last[0].Error != "" && !r.Disabled {
			r.Warning = "its last message did not arrive: " + last[0].Error
		}
		return err
	})
}

// Scoped reports whether r is notified about only some devices.
func (r *Recipient) Scoped() bool { return r.reach.Limited() || len(r.Groups) > 0 || r.Where != "" }

// Excludes says why r is not notified about a device, or returns "". A nil device stands for a topic or a deleted device.
func (r *Recipient) Excludes(device *devices.Facts) string {
	switch {
	case !r.reach.Covers(device):
		return "its person may not see the device"
	case len(r.Groups) > 0 && !device.InAny(r.groups):
		return "the device is in none of its groups"
	case r.Where != "" && (device == nil || !r.condition.Matches(&device.Device)):
		return "the device does not meet its condition"
	}
	return ""
}

// Declines says why c has not chosen the alarms of a rule, or returns "".
func (c *Contact) Declines(rule string, severity Severity) string {
	switch {
	case c.Gets == GetsAlerts:
		return "it gets only KeepMQ's own alerts"
	case c.Gets == GetsNamed:
		return "it gets only the alarms of rules that name it"
	case !severity.AtLeast(c.Severity):
		return "it gets nothing below the severity " + string(c.Severity)
	case len(c.Rules) > 0 && !slices.Contains(c.Rules, rule):
		return "it gets only the alarms of other rules"
	case c.Daily():
		return "it gets only a daily e-mail"
	}
	return ""
}

// Opens returns when r's hours next begin, or now if they have begun.
func (r *Recipient) Opens(now time.Time) time.Time { return r.hours.Next(now) }

// withheldFor returns the permissions whose details are withheld from r for a device or, if the device is nil, for the organisation.
func (r *Recipient) withheldFor(device *devices.Facts) rbac.Set {
	if r.Excludes(device) != "" {
		return withheldFrom(0)
	}
	if r.Person == "" {
		return r.Withheld
	}
	withheld := withheldFrom(r.member.Allowed)
	if device != nil && devices.ReachOf(r.member, rbac.EventReceive).Covers(device) {
		return withheld.Without(rbac.EventReceive)
	}
	return withheld
}

// MaySeeReadings reports whether r gets the readings of a device.
func (r *Recipient) MaySeeReadings(device *devices.Facts) bool {
	return !r.withheldFor(device).Has(rbac.EventReceive)
}

// MayAcknowledge reports whether r may acknowledge the alarms of a device by a link.
func (r *Recipient) MayAcknowledge(device *devices.Facts) bool {
	if !r.mayAcknowledgeSome() || r.Excludes(device) != "" {
		return false
	}
	return r.Person == "" || devices.ReachOf(r.member, rbac.AlertWrite).Covers(device)
}

func (r *Recipient) mayAcknowledgeSome() bool {
	if r.Problem != "" || r.isOperator {
		return false
	}
	if r.Person == "" {
		return true
	}
	reach := devices.ReachOf(r.member, rbac.AlertWrite)
	return !reach.Limited() || len(reach.Groups()) > 0
}
