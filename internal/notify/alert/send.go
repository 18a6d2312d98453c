package alert

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// send makes one attempt, by the recipient's settings and rights as they are now. An errs.NotFound is final.
func (s *Service) send(ctx context.Context, d Delivery, o *outcome) error {
	c, err := s.addressee(ctx, d)
	if err != nil {
		return err
	}
	if d.AsksConsent() {
		c.Consent = ""
	}
	r, err := s.recipient(ctx, c)
	if err != nil {
		return err
	}
	o.program, o.destination = r.isProgram(), r.Destination
	switch {
	case r.Problem != "":
		return unusableError(r.Problem)
	case d.IsReport():
		return s.sendReport(ctx, d, r)
	case d.Kind == kindDigest:
		return s.sendDigest(ctx, d, r)
	case d.Event() != "" && !wants(r.Events, d.Event()):
		// Somebody with fewer permissions may have changed the URL since the delivery was queued.
		return errs.E(errs.NotFound, "the webhook no longer asks for the event %s", d.Event())
	}
	var p payload
	if d.Event() == "" {
		if p, err = s.prepare(ctx, d, r, o); err != nil {
			return err
		}
	}
	if r.Format == Email {
		if n := p.Data.Alarm; n != nil && n.shown.delayed {
			d.ID += "." + strconv.FormatInt(d.Attempts, 10) // a mailbox that has got an earlier text must not drop this one as a duplicate
		}
		return s.sendMail(ctx, d, r, func(orgName string) mailqueue.Content { return s.letter(p, r, orgName) })
	}
	if r.Capped { // such a contact has one attempt at a time
		return errCapped
	}
	return s.post(ctx, d, r.Contact, p, o)
}

// addressee returns the contact that d is for.
func (s *Service) addressee(ctx context.Context, d Delivery) (Contact, error) {
	if d.Kind == kindOwner {
		if c, found, err := s.administrator(ctx, d); found || err != nil {
			return c, err
		}
		return s.ownerContact(ctx, d)
	}
	if d.Contact == "" && slices.Contains(s.Operators, d.Target) { // it was queued before format 18
		return s.operator(d.Org, d.Target), nil
	}
	found, err := s.contactsByID(ctx, s.DB, d.Org, []string{d.Contact})
	if err != nil {
		return Contact{}, err
	}
	if len(found) == 0 {
		return Contact{}, withdrawal("the contact was deleted")
	}
	return found[0], nil
}

// prepare returns the part of a delivery that r may get now. The error may say that the message must wait, or is withdrawn.
func (s *Service) prepare(ctx context.Context, d Delivery, r *Recipient, o *outcome) (payload, error) {
	p, err := s.readPayload(d.body, 0)
	if err != nil || p.Data.Rule == testRule || p.Type == typeConsent {
		return p, err
	}
	own := pending{d, p}
	if p, err = s.catchUp(ctx, own, r, o); err != nil {
		return p, err
	}
	n := p.Data.Alarm
	if n == nil {
		err = s.prepareAlert(ctx, &p, r)
		return p, err
	}
	n.URL = s.link(n.path(r.Org))
	n.shown.delayed = n.shown.delayed || s.isDelayed(own)
	if n.Count > 0 {
		err = s.prepareBundle(ctx, &p, r)
	} else {
		err = s.prepareAlarm(ctx, &p, r)
	}
	return p, err
}

func (s *Service) prepareAlert(ctx context.Context, p *payload, r *Recipient) error {
	if r.Scoped() && !p.Routing.Responsible {
		return withdrawal("it hears only of some devices, and so not of KeepMQ's own alerts")
	}
	p.Data.redact(r.withheldFor(nil))
	if !p.Routing.Late {
		return nil
	}
	open, err := store.Value[bool](ctx, s.DB, `SELECT EXISTS (SELECT 1 FROM alert WHERE org = $1 AND id = $2 AND state = 'open')`, r.Org, p.Data.ID)
	if err != nil || open {
		return err
	}
	return withdrawal("the alert was no longer open when the contact's hours began")
}

func (s *Service) prepareAlarm(ctx context.Context, p *payload, r *Recipient) error {
	n := p.Data.Alarm
	now, err := s.Alarms.Current(ctx, r.Org, n.ID)
	if err != nil {
		return err
	}
	// Whoever was notified of the start must be notified of the end, or a pager's incident stays open. But a member's rights come first.
	if reason := r.Excludes(now.Device); reason != "" && (p.Type == typeOpened || n.shown.unheard || r.Person != "") {
		return withdrawal(reason)
	}
	p.Data.redact(r.withheldFor(now.Device))
	if p.Routing.Link && r.MayAcknowledge(now.Device) {
		s.addAcknowledgeLink(n, r, n.ID)
	}
	if r.Format == Standard {
		return nil
	}
	return s.describeAlarm(ctx, p, r, now)
}

// addAcknowledgeLink gives a notice r's link for an alarm or a bundle.
func (s *Service) addAcknowledgeLink(n *AlarmNotice, r *Recipient, id string) {
	n.acknowledgePath = "/ack/" + string(r.Org) + "/" + id + "/" + s.acknowledgeProof(&r.Contact, id)
	n.AcknowledgeURL = s.link(n.acknowledgePath)
}

// errCapped is the failure of an SMS beyond its contact's daily cap.
var errCapped = errs.E(errs.NotFound, "the contact has reached its daily cap of SMS")

// post sends a request to a webhook, a chat or another service.
func (s *Service) post(ctx context.Context, d Delivery, c Contact, p payload, o *outcome) error {
	now := s.Now()
	name, err := store.Read(ctx, s.DB, func(tx *store.Tx) (string, error) { return orgName(ctx, tx, d.Org) })
	if err != nil {
		return err
	}
	url, err := s.address(ctx, c)
	if err != nil {
		return err
	}
	to := c.chatDestination(url)
	if s.isCopy(ctx, d.Org) {
		name = "Restored copy of " + name
	}
	request, err := s.request(d, p, to, name)
	if err != nil {
		return err
	}
	secrets, err := s.secrets(ctx, c, now)
	if err != nil {
		return err
	}
	message := webhook.Message{ID: d.ID, Body: []byte(request.Body), Header: request.Header, Secrets: secrets, WantsBody: to.Format == chat.SMS}
	o.answer, err = s.Webhooks.Send(ctx, to.Endpoint(), message, now)
	o.answer.URL = c.destination()
	if err == nil {
		o.receipt = to.Receipt([]byte(o.answer.Body))
	}
	if o.receipt != "" && p.Type == typeTest {
		return s.awaitReceipt(ctx, to, o)
	}
	if err == nil || o.answer.Status == 0 {
		return err
	}
	failure := to.Explain(o.answer.Status, []byte(o.answer.Body))
	o.answer.Pause = cmp.Or(failure.Pause, o.answer.Pause)
	o.gone = failure.Gone || o.answer.Status == http.StatusGone
	switch {
	case failure.Final:
		return errs.E(errs.NotFound, "%s", failure.Reason)
	case failure.Reason != "":
		return errs.E(errs.Unavailable, "%s", failure.Reason)
	}
	return err
}

// sendMail e-mails the content that write returns, with the organisation's name and logo.
func (s *Service) sendMail(ctx context.Context, d Delivery, r *Recipient, write func(orgName string) mailqueue.Content, files ...mail.File) error {
	brand, err := store.Read(ctx, s.DB, func(tx *store.Tx) (mailqueue.Brand, error) { return mailqueue.ReadBrand(ctx, tx, d.Org) })
	if err != nil {
		return err
	}
	c := write(brand.Name)
	c.Brand = brand
	if s.isCopy(ctx, d.Org) {
		c.Text = slices.Insert(c.Text, 0, "This comes from a restored server that has not taken over yet. If the original still runs, check there.")
	}
	// Customers know their supplier, and not KeepMQ. The others may have mail filters for the usual subjects.
	if rest, usual := strings.CutPrefix(c.Subject, "KeepMQ"); usual && r.Scoped() && brand.Name != "" {
		c.Subject = chat.Inert(brand.Name) + rest
	}
	mayUnsubscribe := d.Kind != kindOwner || r.ID != "" // see ownerContact
	if mayUnsubscribe && !r.isOperator && !d.AsksConsent() {
		c.Unsubscribe = s.consentPath(unsubscribeLink, &r.Contact)
	}
	e, err := c.Render(d.ID, s.Server(), s.Now()) // mail programs sort by this date, and the text describes the present
	if err != nil {
		return err
	}
	e.Attachments = files
	return s.Mail.Deliver(ctx, cmp.Or(r.member.Email, r.Address), e)
}

// isCopy is false if that cannot be found out, because no notification may wait for it.
func (s *Service) isCopy(ctx context.Context, org auth.OrgID) bool {
	if s.IsCopy == nil {
		return false
	}
	isCopy, err := s.IsCopy(ctx, org)
	return isCopy && err == nil
}
