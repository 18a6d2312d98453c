package alert

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// reportMark is the Delivery.Alert of a report. Such a delivery holds no figures: they are read
// for each attempt, with the rights that hold then.
const reportMark = "report"

const isMailContactNamed = `name = $2 AND name <> '' AND format = 'email'`

// MailContactNamed selects the e-mail contact $2 of the organisation $1.
const MailContactNamed = `SELECT 1 FROM contact WHERE org = $1 AND ` + isMailContactNamed

// IsReport reports whether d is the report of an automation.
func (d Delivery) IsReport() bool { return d.Alert == reportMark }

// ReportRecipient returns the contact with a name, if it is of a kind that can get reports. It checks no permission.
func (s *Service) ReportRecipient(ctx context.Context, org auth.OrgID, name string) (*Recipient, error) {
	found, err := readContacts(ctx, s.DB, org, isMailContactNamed, name)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, errs.E(errs.Invalid, "to: there is no e-mail contact %s; create it first", safetext.Quote(name))
	}
	return s.recipient(ctx, found[0])
}

// MemberRecipient returns a member as the recipient of their own report.
func (s *Service) MemberRecipient(ctx context.Context, org auth.OrgID, person string) (*Recipient, error) {
	return s.recipient(ctx, Contact{Org: org, Format: Email, Person: person})
}

// ReadingRights returns the most that r may see of devices and their readings. Its condition narrows that further.
func (r *Recipient) ReadingRights() rbac.Held {
	chosen := rbac.Rights{Set: rbac.Of(rbac.DeviceRead, rbac.EventReceive, rbac.CommandReceive), Limited: len(r.Groups) > 0, Groups: r.groups}
	if r.Person != "" {
		return r.member.Rights.Within(chosen)
	}
	chosen.Set &^= r.Withheld
	return rbac.Held{chosen}
}

// QueueReport stores the e-mail to one recipient of a run.
func (s *Service) QueueReport(ctx context.Context, tx *store.Tx, run string, to *Recipient) error {
	d := to.delivery()
	d.Alert, d.alarm, d.body, d.Created = reportMark, run, "{}", s.Now()
	if to.ID == "" {
		d.Kind = kindOwner
	}
	tx.OnCommit(s.outbox.Wake)
	_, err := insertDelivery(ctx, tx, d)
	return err
}

// A ReportMail says what became of one e-mail of a run.
type ReportMail struct {
	Contact      string // its name; "" for a member's own report
	State, Error string
}

// ReportMails returns the e-mails of a run, without those to deleted contacts. It checks no permission.
func (s *Service) ReportMails(ctx context.Context, org auth.OrgID, run string) ([]ReportMail, error) {
	const q = `SELECT d.id, COALESCE(c.name, ''), d.state, d.last_error
		FROM alert_delivery d LEFT JOIN contact c ON c.org = d.org AND c.id = d.contact WHERE d.org = $1 AND d.alarm = $2 ORDER BY 2`
	return sealed.List(ctx, s.DB, func(m *ReportMail, row store.Scanner) error {
		var id string
		return row.Scan(&id, &m.Contact, &m.State, sealed.DeliveryError.Into(&m.Error, &org, &id))
	}, q, org, run)
}

func (s *Service) sendReport(ctx context.Context, d Delivery, r *Recipient) error {
	content, files, err := s.WriteReport(ctx, d.alarm, r)
	switch code := errs.CodeOf(err); {
	case err == nil:
		return s.sendMail(ctx, d, r, func(string) mailqueue.Content { return content }, files...)
	case code == errs.Internal || code == errs.Unavailable:
		return err
	}
	return withdrawal(errs.Message(err))
}
