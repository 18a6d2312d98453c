package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A payload is the body of a delivery. A Standard webhook gets the same, without Routing.
type payload struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      data      `json:"data"`
	Routing   routing   `json:"routing,omitzero"`
}

// routing records why a message was queued, for use when it is sent.
type routing struct {
	Late   bool `json:"late,omitempty"` // it was due later than its alert or alarm began, so that may be over
	Link   bool `json:"link,omitempty"` // it may have a link that acknowledges
	Bundle Part `json:"bundle,omitzero"`
	// Responsible says that the recipient owns what the alert is about, and gets it even if limited to groups.
	Responsible bool `json:"responsible,omitempty"`

	// These are set once it is delivered.
	To      string `json:"to,omitempty"`      // the Recipient.Destination that has received it; empty if an earlier release has sent it
	Receipt string `json:"receipt,omitempty"` // the service's ID for it
}

type data struct {
	Org     auth.OrgID `json:"org"`
	ID      string     `json:"id"`
	Rule    string     `json:"rule"`
	Subject string     `json:"subject"`
	Summary string     `json:"summary"`

	Alarm *AlarmNotice `json:"alarm,omitempty"`
	// Ended, which only daily e-mails have, says that the alert's condition has ended.
	Ended bool `json:"ended,omitempty"`
}

func (a Alert) data() data {
	return data{Org: a.Org, ID: a.ID, Rule: a.Rule, Subject: a.Subject, Summary: a.Summary, Alarm: a.notice}
}

// delivery returns an empty delivery to c.
func (c *Contact) delivery() Delivery {
	d := Delivery{Org: c.Org, Contact: c.ID}
	switch {
	case c.Format != Email:
		d.Kind, d.Target = kindWebhook, c.ID
	case c.Person != "":
		d.Kind, d.Target = kindPerson, c.Person
	default:
		d.Kind, d.Target = kindMail, c.Address
	}
	return d
}

// dueFrom returns when a message of the given type is due for c, if it is ready at the given time.
func (c *Contact) dueFrom(news string, ready time.Time) time.Time {
	if news == typeOpened || news == typeResolved && !c.isProgram() {
		return c.parsedHours().Next(ready)
	}
	return ready
}

// queue stores a message to c in the outbox.
func (s *Service) queue(ctx context.Context, tx *store.Tx, c *Contact, p payload) (Delivery, error) {
	p.Timestamp = s.Now().UTC().Truncate(time.Microsecond)
	d := c.delivery()
	d.Alert, d.Created, d.Next, d.FollowUp = p.Data.ID, p.Timestamp, c.dueFrom(p.Type, p.Timestamp), p.Type == typeResolved
	if n := p.Data.Alarm; n != nil {
		d.alarm = cmp.Or(p.Routing.Bundle.ID, n.ID)
	}
	if p.Type == typeOpened && d.Next.After(d.Created) {
		p.Routing.Late = true
	}
	body, err := json.Marshal(p)
	if err != nil {
		return d, err
	}
	d.body = string(body)
	tx.OnCommit(s.outbox.Wake)
	return insertDelivery(ctx, tx, d)
}

// notify queues one of KeepMQ's own alerts for the contacts that have chosen it. Members' rights are checked when it is sent.
func (s *Service) notify(ctx context.Context, tx *store.Tx, a Alert, now time.Time) error {
	allowed, err := s.maySend(ctx, tx, a, now)
	if err != nil {
		return err
	}
	if !allowed {
		return s.raiseUnsent(ctx, tx, a.Org)
	}
	contacts, err := readContacts(ctx, tx, a.Org, `gets IN ('alerts', 'all') AND digest_at = 0`)
	if err != nil {
		return err
	}
	for _, c := range s.withOperators(a.Org, contacts) {
		aboutItself := aboutContact(a.Rule) && a.Subject == c.subject()
		if s.problem(&c) != "" || !a.Severity().AtLeast(c.Severity) || aboutItself {
			continue
		}
		if _, err := s.queue(ctx, tx, &c, payload{Type: typeOpened, Data: a.data()}); err != nil {
			return err
		}
	}
	return nil
}
