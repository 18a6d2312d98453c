package alert

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/outbox"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A withdrawal is why a message is not to be sent after all. It is no failure of the receiver.
type withdrawal string

func (w withdrawal) Error() string { return string(w) }

// attempt makes one attempt. A receiver over HTTPS keeps a record of it.
func (s *Service) attempt(ctx context.Context, org auth.OrgID, id string) outbox.Result {
	ctx = iam.ForOrg(ctx, org)
	found, err := view[Delivery](ctx, s.DB, `SELECT `+deliveryColumns+` FROM alert_delivery WHERE org = $1 AND id = $2`, org, id)
	if err != nil || len(found) == 0 {
		return outbox.Result{Error: "it could not be read"}
	}
	d := found[0]
	if d.body == sealed.Unreadable || d.Target == sealed.Unreadable {
		return outbox.Result{Final: true, Error: "its stored text is damaged, or the organisation's key is"}
	}
	begun, clock := s.Now(), time.Now()
	answer, err := s.send(ctx, d)
	took := time.Since(clock)
	if reason, withdrawn := errors.AsType[withdrawal](err); withdrawn {
		mark := func(tx *store.Tx, _ string) error {
			return store.Exec(ctx, tx, `UPDATE alert_delivery SET state = 'withdrawn' WHERE org = $1 AND id = $2`, org, id)
		}
		return outbox.Result{Final: true, Error: string(reason), Record: mark}
	}
	code := errs.CodeOf(err)
	refused := code == errs.Invalid && d.Kind != kindWebhook // by the mail server, for good
	result := outbox.Result{Final: code == errs.NotFound || refused || answer.Status == http.StatusGone, Pause: answer.Pause}
	if err != nil && ctx.Err() == nil {
		result.Error = cmp.Or(safetext.Printable(errs.Message(err), maxText), "it could not be sent; the server's log says why")
		s.Log.Info("alert was not sent", "org", d.Org, "delivery", d.ID, "attempt", d.Attempts, "err", err)
	}
	result.Record = func(tx *store.Tx, state string) error {
		d.State, d.Error = state, result.Error
		if d.Kind == kindWebhook {
			if err := noteAttempt(ctx, tx, d, Attempt{Made: begun, Took: took, Status: answer.Status, Error: d.Error}); err != nil {
				return err
			}
		}
		if state == Delivered {
			return nil
		}
		return s.deliveryFailed(ctx, tx, d, answer, err)
	}
	return result
}

// send makes one attempt, by the recipient's settings and rights as they are now. An errs.NotFound is final.
func (s *Service) send(ctx context.Context, d Delivery) (none webhook.Answer, err error) {
	c, err := s.addressee(ctx, d)
	if err != nil {
		return none, err
	}
	if d.AsksConsent() {
		c.Consent = ""
	}
	r, err := s.recipient(ctx, c)
	switch {
	case err != nil:
		return none, err
	case r.Disabled && r.Origin == FromWebhooks:
		return none, errs.E(errs.NotFound, "the webhook is disabled")
	case r.Problem != "":
		return none, withdrawal(r.Problem)
	case d.IsReport():
		return none, s.sendReport(ctx, d, r)
	case d.Kind == kindDigest:
		return none, s.sendDigest(ctx, d, r)
	case d.Event() != "" && !wants(r.Events, d.Event()):
		// Somebody with fewer permissions may have changed the URL since the delivery was queued.
		return none, errs.E(errs.NotFound, "the webhook no longer asks for the event %s", d.Event())
	}
	var p payload
	if d.Event() == "" {
		if p, err = s.prepare(ctx, d, r); err != nil {
			return none, err
		}
	}
	if r.Format == Email {
		return none, s.sendMail(ctx, d, r, func(orgName string) mailqueue.Content { return s.letter(p, r, orgName) })
	}
	if r.Capped { // such a contact has one attempt at a time
		return none, errCapped
	}
	return s.post(ctx, d, r.Contact, p)
}

// addressee returns the contact that d is for.
func (s *Service) addressee(ctx context.Context, d Delivery) (Contact, error) {
	if d.Kind == kindOwner {
		if c, found, err := s.administrator(ctx, d); found || err != nil {
			return c, err
		}
		return Contact{Org: d.Org, Format: Email, Person: d.Target}, nil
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

// prepare returns what r may get of a delivery now, or a withdrawal.
func (s *Service) prepare(ctx context.Context, d Delivery, r *Recipient) (payload, error) {
	p, err := s.readPayload(d.body, 0)
	if err != nil || p.Data.Rule == testRule || p.Type == typeConsent {
		return p, err
	}
	if d.FollowUp {
		const q = `SELECT DISTINCT state FROM alert_delivery WHERE org = $1 AND alert = $2 AND alarm = $3 AND contact = $4 AND follow_up = FALSE`
		states, err := store.Column[string](ctx, s.DB, q, d.Org, d.Alert, d.alarm, d.Contact)
		if err != nil {
			return p, err
		}
		// A program may have opened a ticket although its answer was lost.
		mayKnow := func(state string) bool { return state == Delivered || state == Failed && (r.isProgram() || r.Legacy()) }
		if len(states) > 0 && !slices.ContainsFunc(states, mayKnow) {
			return p, withdrawal("it had not been told of the beginning")
		}
	}
	switch n := p.Data.Alarm; {
	case n == nil:
		err = s.prepareAlert(ctx, &p, r)
	case n.Count > 0:
		err = s.prepareBundle(ctx, &p, r)
	default:
		err = s.prepareAlarm(ctx, &p, r)
	}
	return p, err
}

func (s *Service) prepareAlert(ctx context.Context, p *payload, r *Recipient) error {
	if r.Scoped() {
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
	// Whoever was told must hear of the end, or a pager's incident stays open. But a member's rights come first.
	if reason := r.Excludes(now.Device); reason != "" && (p.Type == typeOpened || r.Person != "") {
		return withdrawal(reason)
	}
	if p.Routing.Late && !now.Active {
		return withdrawal("the alarm was acknowledged or cleared first")
	}
	p.Data.redact(r.withheldFor(now.Device))
	if p.Routing.Link && r.mayAcknowledge(now.Device) {
		n.acknowledgePath = "/ack/" + string(r.Org) + "/" + n.ID + "/" + s.acknowledgeProof(&r.Contact, n.ID)
		n.AcknowledgeURL = s.link(n.acknowledgePath)
	}
	return nil
}

// prepareBundle names a few devices, and counts again for a member who is limited to groups.
func (s *Service) prepareBundle(ctx context.Context, p *payload, r *Recipient) (err error) {
	n, part := p.Data.Alarm, p.Routing.Bundle
	if r.reach.Limited() {
		if n.Count, err = s.Alarms.CountBundled(ctx, r.Org, part.ID, r.reach); err != nil {
			return err
		}
		if n.Count == 0 {
			return withdrawal("its person may see none of the devices")
		}
		p.Data.Summary = n.stormSummary(p.Type)
	}
	for _, id := range part.Sample {
		now, err := s.Alarms.Current(ctx, r.Org, id)
		if err != nil {
			return err
		}
		if now.Source != "" && r.Excludes(now.Device) == "" && !slices.Contains(n.Devices, now.Source) {
			n.Devices = append(n.Devices, now.Source)
		}
	}
	return nil
}

// errCapped is the failure of an SMS beyond its contact's daily cap.
var errCapped = errs.E(errs.NotFound, "the contact has reached its daily cap of SMS")

// post sends a request to a webhook, a chat or another service.
func (s *Service) post(ctx context.Context, d Delivery, c Contact, p payload) (none webhook.Answer, err error) {
	now := s.Now()
	name, err := store.Read(ctx, s.DB, func(tx *store.Tx) (string, error) { return orgName(ctx, tx, d.Org) })
	if err != nil {
		return none, err
	}
	url, err := s.address(ctx, c)
	if err != nil {
		return none, err
	}
	to := c.chatDestination(url)
	request, err := s.request(d, p, to, name)
	if err != nil {
		return none, err
	}
	secrets, err := s.secrets(ctx, c, now)
	if err != nil {
		return none, err
	}
	answer, err := s.Webhooks.Send(ctx, to.Endpoint(), webhook.Message{ID: d.ID, Body: []byte(request.Body), Header: request.Header, Secrets: secrets}, now)
	answer.URL = c.destination()
	if err == nil || answer.Status == 0 {
		return answer, err
	}
	failure := to.Explain(answer.Status, []byte(answer.Body))
	answer.Pause = cmp.Or(failure.Pause, answer.Pause)
	switch {
	case failure.Final:
		return answer, errs.E(errs.NotFound, "%s", failure.Reason)
	case failure.Reason != "":
		return answer, errs.E(errs.Unavailable, "%s", failure.Reason)
	}
	return answer, err
}

// sendMail e-mails what write returns, with the organisation's name and logo.
func (s *Service) sendMail(ctx context.Context, d Delivery, r *Recipient, write func(orgName string) mailqueue.Content, files ...mail.File) error {
	brand, err := store.Read(ctx, s.DB, func(tx *store.Tx) (mailqueue.Brand, error) { return mailqueue.ReadBrand(ctx, tx, d.Org) })
	if err != nil {
		return err
	}
	c := write(brand.Name)
	c.Brand = brand
	// Customers know their supplier, and not KeepMQ. The others may have mail filters for the usual subjects.
	if rest, usual := strings.CutPrefix(c.Subject, "KeepMQ"); usual && r.Scoped() && brand.Name != "" {
		c.Subject = chat.Inert(brand.Name) + rest
	}
	if d.Kind != kindOwner && r.Origin != fromOperator && !d.AsksConsent() {
		c.Unsubscribe = s.consentPath(unsubscribeLink, &r.Contact)
	}
	e, err := c.Render(d.ID, s.Server(), d.Created)
	if err != nil {
		return err
	}
	e.Attachments = files
	return s.Mail.Deliver(ctx, cmp.Or(r.member.Email, r.Address), e)
}
