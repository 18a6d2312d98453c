package alert

import (
	"context"
	"crypto/hmac"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How often somebody is told of alerts.
const (
	Never = "never"
	Now   = "now"   // of each when it is raised
	Daily = "daily" // of all of a day together
)

const (
	day       = 24 * time.Hour
	maxDigest = 100 // alerts in one e-mail
)

// A Choice is which alerts of an organisation a person is told of by e-mail.
type Choice struct {
	Org      auth.OrgID
	Person   string
	Severity Severity // the least
	Often    string
	// Warning says why the person cannot get these e-mails now, and what to do. Only
	// Choices sets it.
	Warning string

	told int64 // of a daily one: until when
}

const choiceColumns = `org, person, severity, often, told_at`

func (c *Choice) scan(row store.Scanner) error {
	return row.Scan(&c.Org, &c.Person, &c.Severity, &c.Often, &c.told)
}

// Choices returns what a, a person, chose for each organisation they belong to.
func (s *Service) Choices(ctx context.Context, a iam.Actor) ([]Choice, error) {
	if !a.Self() {
		return nil, errs.E(errs.Denied, "only people can get e-mail")
	}
	member, err := s.Members.Memberships(ctx, a)
	if err != nil {
		return nil, err
	}
	chosen, err := view[Choice](store.ForAll(ctx), s.DB, `SELECT `+choiceColumns+` FROM alert_choice WHERE person = $1`, a.Principal.ID)
	if err != nil {
		return nil, err
	}
	all := make([]Choice, 0, len(member))
	for _, m := range member {
		c := Choice{Org: m.Org, Person: m.Person, Severity: Low, Often: Never}
		for _, x := range chosen {
			if x.Org == m.Org {
				c = x
			}
		}
		if c.Warning, err = s.MailWarning(ctx, a, m.Org); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// MailWarning says why a, a person, cannot get the alerts of org by e-mail now, and what
// to do about it. It returns "" if they can.
func (s *Service) MailWarning(ctx context.Context, a iam.Actor, org auth.OrgID) (string, error) {
	if !s.Mail.Ready() {
		return "this server sends no e-mail; its administrator can set up a mail server", nil
	}
	me, err := s.People.Person(ctx, a, a.Principal.ID)
	if err != nil {
		return "", err
	}
	if me.Email == "" {
		return "you get no alerts by e-mail until you add an address to your account", nil
	}
	if !me.Confirmed {
		return "you get no alerts by e-mail until you confirm " + me.Email + "; request a code in your account", nil
	}
	_, err = s.Access.AlertReader(ctx, org, me.ID)
	if code := errs.CodeOf(err); code == errs.NotFound || code == errs.Denied {
		return "you get no alerts of this organisation by e-mail: that takes a membership with alert:read for all devices, and a second factor if one is required", nil
	}
	return "", err
}

// Choose has a, a person, told of the alerts of an organisation as c says.
func (s *Service) Choose(ctx context.Context, a iam.Actor, c Choice) error {
	if !a.Self() {
		return errs.E(errs.Denied, "only people can get e-mail")
	}
	if ranks[c.Severity] == 0 {
		return errs.E(errs.Invalid, "severity must be %q, %q or %q", Low, Medium, High)
	}
	if c.Often != Never && c.Often != Now && c.Often != Daily {
		return errs.E(errs.Invalid, "often must be %q, %q or %q", Never, Now, Daily)
	}
	// Who may read them no more may still have an end of it.
	if c.Often != Never {
		if err := s.Access.May(ctx, a, c.Org, rbac.AlertRead, rbac.WholeOrg); err != nil {
			return err
		}
		if !s.Mail.Ready() {
			return errs.E(errs.NotFound, "this server sends no e-mail")
		}
	}
	c.Person = a.Principal.ID
	return s.change(ctx, a, c.Org, "alert.choose", c.Person, map[string]any{"severity": string(c.Severity), "often": c.Often}, func(tx *store.Tx) error {
		return s.store(ctx, tx, c)
	})
}

func (s *Service) store(ctx context.Context, tx *store.Tx, c Choice) error {
	if c.Often == Never {
		return store.Exec(ctx, tx, `DELETE FROM alert_choice WHERE org = $1 AND person = $2`, c.Org, c.Person)
	}
	const q = `INSERT INTO alert_choice (org, person, severity, often, told_at) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (org, person) DO UPDATE SET severity = excluded.severity, often = excluded.often, told_at = excluded.told_at`
	return store.Exec(ctx, tx, q, c.Org, c.Person, string(c.Severity), c.Often, s.Now().UnixMicro())
}

// unsubscribe is the end of the link that ends such e-mails. It needs no sign-in, and
// is good for nothing else.
func (s *Service) unsubscribe(org auth.OrgID, person string) string {
	return base64.RawURLEncoding.EncodeToString(s.Ring.MAC("alert/unsubscribe/1", []byte(org), []byte(person)))
}

// Unsubscribe has a person told of no more alerts of an organisation, if proof is the
// end of the link in such an e-mail.
func (s *Service) Unsubscribe(ctx context.Context, org auth.OrgID, person, proof, address string) error {
	if !hmac.Equal([]byte(proof), []byte(s.unsubscribe(org, person))) {
		return errs.E(errs.Denied, "the link is incomplete; copy all of it, or change the setting under Your account")
	}
	return outage.Wrap(s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		n, err := store.Affected(ctx, tx, `DELETE FROM alert_choice WHERE org = $1 AND person = $2`, org, person)
		if n == 0 || err != nil {
			return err // it is so already
		}
		return audit.Append(ctx, tx, audit.Event{Org: org, Actor: auth.Principal{Kind: auth.Person, ID: person}, Action: "alert.choose", Target: person,
			Detail: map[string]any{"often": Never, "by": "link"}, Address: safetext.Printable(address, maxText)})
	}))
}

// enqueuePeople stores d for the people who chose alerts of its severity. Whether they
// may still read alerts is looked at when it is sent.
func enqueuePeople(ctx context.Context, tx *store.Tx, severity Severity, d Delivery) error {
	all, err := sealed.List(ctx, tx, (*Choice).scan,
		`SELECT `+choiceColumns+` FROM alert_choice WHERE org = $1 AND often = 'now' ORDER BY person`, d.Org)
	if err != nil {
		return err
	}
	for _, c := range all {
		if !severity.atLeast(c.Severity) {
			continue
		}
		if _, err := insertDelivery(ctx, tx, d.to(kindPerson, c.Person)); err != nil {
			return err
		}
	}
	return nil
}

// digests stores the daily e-mails that are due, and returns how many people it looked
// at.
func (s *Service) digests(ctx context.Context) (int, error) {
	now := s.Now().UTC()
	const q = `SELECT ` + choiceColumns + ` FROM alert_choice WHERE often = 'daily' AND told_at <= $1 ORDER BY told_at LIMIT 100`
	due, err := view[Choice](store.ForAll(ctx), s.DB, q, now.Add(-day).UnixMicro())
	if err != nil {
		return 0, err
	}
	for _, c := range due {
		err := s.DB.Update(store.ForOrg(ctx, string(c.Org)), func(tx *store.Tx) error { return s.digest(ctx, tx, c, now) })
		if err != nil {
			return 0, fmt.Errorf("make daily e-mail: %w", err)
		}
	}
	return len(due), nil
}

// digest stores what c's person is to be told of since the last time.
func (s *Service) digest(ctx context.Context, tx *store.Tx, c Choice, now time.Time) error {
	n, err := store.Affected(ctx, tx, `UPDATE alert_choice SET told_at = $3 WHERE org = $1 AND person = $2 AND told_at = $4 AND often = 'daily'`,
		c.Org, c.Person, now.UnixMicro(), c.told)
	if n == 0 || err != nil {
		return err // they chose otherwise meanwhile
	}
	const q = `SELECT ` + alertColumns + ` FROM alert WHERE org = $1
		AND (first_at > $2 AND first_at <= $3 OR all_clear_at > $2 AND all_clear_at <= $3) ORDER BY first_at DESC LIMIT 2000`
	all, err := sealed.List(ctx, tx, (*Alert).scan, q, c.Org, c.told, now.UnixMicro())
	if err != nil {
		return err
	}
	var body []data
	for _, a := range all {
		if a.Severity().atLeast(c.Severity) && len(body) < maxDigest {
			d := a.data()
			d.Ended = a.State == Resolved && a.About().Kind == Condition
			body = append(body, d)
		}
	}
	if len(body) == 0 {
		return nil
	}
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	_, err = insertDelivery(ctx, tx, Delivery{Org: c.Org, Kind: kindDigest, Target: c.Person, body: string(text), Created: now})
	return err
}

// sendPerson makes one attempt to send alerts to a person, if they want them and may
// read them still.
func (s *Service) sendPerson(ctx context.Context, d Delivery) error {
	if !s.Mail.Ready() {
		return errs.E(errs.NotFound, "this server sends no e-mail")
	}
	wanted, err := view[Choice](store.ForOrg(ctx, string(d.Org)), s.DB, `SELECT `+choiceColumns+` FROM alert_choice WHERE org = $1 AND person = $2`, d.Org, d.Target)
	if err != nil {
		return err
	}
	if len(wanted) == 0 {
		return errs.E(errs.NotFound, "the recipient has unsubscribed")
	}
	to, err := s.Access.AlertReader(ctx, d.Org, d.Target)
	if err != nil {
		return err
	}
	c, err := s.letterFor(d, to.Org, withheldFrom(to.Allowed))
	if err != nil {
		return err
	}
	c.Unsubscribe = "/unsubscribe/" + string(d.Org) + "/" + d.Target + "/" + s.unsubscribe(d.Org, d.Target)
	e, err := c.Render(d.ID, s.Server(), d.Created)
	if err != nil {
		return err
	}
	return s.Mail.Deliver(ctx, to.Email, e)
}

// letterFor writes a delivery for a person, without the details that they may not read.
func (s *Service) letterFor(d Delivery, org records.Org, withheld rbac.Set) (mailqueue.Content, error) {
	if d.Kind == kindDigest {
		var all []data
		if err := json.Unmarshal([]byte(d.body), &all); err != nil {
			return mailqueue.Content{}, fmt.Errorf("read delivery: %w", err)
		}
		for i := range all {
			all[i].redact(withheld)
		}
		return s.contentFor(all, org), nil
	}
	p, err := s.readPayload(d.body, withheld)
	if err != nil {
		return mailqueue.Content{}, err
	}
	if p.Data.Alarm != nil {
		return p.alarmLetter(org.Name), nil
	}
	p.Data.Ended = p.Type == typeResolved
	return s.contentFor([]data{p.Data}, org), nil
}

// contentFor writes what a person is told of alerts.
func (s *Service) contentFor(all []data, org records.Org) mailqueue.Content {
	first := payload{Type: typeOpened, Data: all[0]}
	if len(all) == 1 && all[0].Ended {
		first.Type = typeResolved
	}
	c := mailqueue.Content{
		Subject: first.title(),
		Text:    []string{"This is about the organisation " + mailqueue.Said(org.Name) + " (" + string(org.ID) + ")."},
		Button:  "Open the alerts",
		Link:    first.path(),
	}
	if strings.HasPrefix(all[0].Rule, "alarm.") {
		c.Subject = "KeepMQ alarm: " + chat.Inert(all[0].Subject)
	}
	if len(all) > 1 {
		c.Subject = fmt.Sprintf("KeepMQ: %d alerts of the last day", len(all))
	}
	for _, a := range all {
		about := AboutRule(a.Rule)
		state := string(about.Severity)
		if a.Ended {
			state = Resolved
		}
		c.Facts = append(c.Facts, mailqueue.Fact{Name: about.Words + " (" + state + ")", Value: mailqueue.Said(a.Subject) + ": " + mailqueue.Said(a.Summary)})
	}
	return c
}

// A Told is a member who is told of alerts by e-mail, as they chose.
type Told struct {
	Choice
	Name      string
	Confirmed bool // their address; they get nothing until it is
}

func (x *Told) scan(row store.Scanner) error {
	return row.Scan(&x.Org, &x.Person, &x.Severity, &x.Often, sealed.PersonName.Into(&x.Name, &x.Person), &x.Confirmed)
}

// Told lists the members who are told of an organisation's alerts.
func (s *Service) Told(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Told, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	q := `SELECT c.org, c.person, c.severity, c.often, p.name, p.confirmed FROM alert_choice c` + records.JoinPerson("c.person") + `
		WHERE c.org = $1 ORDER BY c.person LIMIT 1000`
	all, err := view[Told](store.ForOrg(ctx, string(org)), s.DB, q, org)
	slices.SortStableFunc(all, func(x, y Told) int { return strings.Compare(x.Name, y.Name) })
	return all, err
}
