package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxWebhooks = 20
	maxName     = 100
	// formerLife is for how long a former secret signs beside the new one.
	formerLife = 24 * time.Hour
)

// A Webhook is a receiver that an organisation named.
type Webhook struct {
	Org      auth.OrgID
	ID       string
	Name     string
	URL      string   // only the host, except when it is passed to CreateWebhook
	Format   string   // Standard, or a chat.Format; empty: as the URL suggests
	Severity Severity // the least of the alerts that are sent; empty: Low
	Events   string   // comma-separated patterns of the events that are sent too
	Disabled bool
	Created  time.Time
	// Withheld is the permissions whose details are left out of the alerts that are sent,
	// because whoever set the URL did not have them.
	Withheld rbac.Set
	// SkipCleared says that it is not told when an alarm clears, or another condition ends.
	SkipCleared bool
	// AlarmsOnly says that it is told of the end of alarms, but not of other conditions. That is so for webhooks
	// from before those had all-clears, whose receivers may not expect one, until SkipCleared is set again.
	AlarmsOnly bool

	sealedURL      string
	clearURL       string // in place of sealedURL, until SealOldURLs has run
	sealed, former []byte
	formerUntil    time.Time
}

const webhookColumns = `org, id, name, url, secret, former, former_until, disabled, created_at, severity, events, withheld, format, sealed_url, skip_cleared,
	alarms_only`

func (h *Webhook) scan(row store.Scanner) error {
	var withheld string
	err := row.Scan(&h.Org, &h.ID, &h.Name, &h.URL, &h.sealed, &h.former, store.UnixTime(&h.formerUntil),
		&h.Disabled, store.UnixTime(&h.Created), &h.Severity, &h.Events, &withheld,
		&h.Format, &h.sealedURL, &h.SkipCleared, &h.AlarmsOnly)
	h.AlarmsOnly = h.AlarmsOnly && h.Format == Standard
	h.Withheld = rbac.Stored(withheld)
	if h.sealedURL == "" {
		h.URL, h.clearURL = webhook.ShownURL(h.URL), h.URL
	}
	return err
}

func noWebhook(id string) error {
	return errs.E(errs.NotFound, "webhook %q not found", safetext.Printable(id, maxText))
}

func checkWebhook(h Webhook) error {
	if h.Name == "" || !safetext.IsLine(h.Name, maxName) {
		return errs.E(errs.Invalid, "name must have 1 to %d characters, without control characters", maxName)
	}
	if ranks[h.Severity] == 0 {
		return errs.E(errs.Invalid, "severity must be %q, %q or %q", Low, Medium, High)
	}
	if h.Format != Standard && !chat.Format(h.Format).Known() {
		return errs.E(errs.Invalid, "format must be standard, slack, teams, discord or ntfy")
	}
	return checkEvents(h.Events)
}

// sealedFor binds a sealed secret to its webhook.
func sealedFor(id string) []byte { return []byte("webhook secret 1\x00" + id) }

func (s *Service) seal(ctx context.Context, org auth.OrgID, id string, plain secret.String) ([]byte, error) {
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	return sealer.Seal(nil, []byte(plain.Reveal()), sealedFor(id)), nil
}

// secrets returns with what is signed for h now: one, or two while one replaces
// the other.
func (s *Service) secrets(ctx context.Context, h Webhook, now time.Time) ([]secret.String, error) {
	sealer, err := s.Ring.Sealer(ctx, h.Org)
	if err != nil {
		return nil, err
	}
	sealed := [][]byte{h.sealed}
	if len(h.former) > 0 && now.Before(h.formerUntil) {
		sealed = append(sealed, h.former)
	}
	var all []secret.String
	for _, b := range sealed {
		plain, err := sealer.Open(nil, b, sealedFor(h.ID))
		if err != nil {
			return nil, fmt.Errorf("open secret: %w", err)
		}
		all = append(all, secret.New(string(plain)))
	}
	return all, nil
}

// CreateWebhook makes a webhook. Its secret is not shown again.
func (s *Service) CreateWebhook(ctx context.Context, a iam.Actor, h Webhook) (Webhook, secret.String, error) {
	none := secret.String{}
	if err := s.Access.May(ctx, a, h.Org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return Webhook{}, none, err
	}
	h.Severity = cmp.Or(h.Severity, Low)
	h.Format = cmp.Or(h.Format, defaultFormat(h.URL))
	if err := checkWebhook(h); err != nil {
		return Webhook{}, none, err
	}
	allowed, err := s.Access.AllowedForAll(ctx, a, h.Org)
	if err != nil {
		return Webhook{}, none, err
	}
	if err := mayAddEvents(allowed, "", h.Events); err != nil {
		return Webhook{}, none, err
	}
	h.Withheld = withheldFrom(allowed)
	if h.ID, err = newID(); err != nil {
		return Webhook{}, none, err
	}
	sealer, err := s.Ring.Sealer(ctx, h.Org)
	if err != nil {
		return Webhook{}, none, outage.Wrap(err)
	}
	if err := s.setURL(&h, h.URL, sealer); err != nil {
		return Webhook{}, none, err
	}
	plain := webhook.NewSecret()
	if h.sealed, err = s.seal(ctx, h.Org, h.ID, plain); err != nil {
		return Webhook{}, none, err
	}
	h.Created = s.Now().UTC().Truncate(time.Microsecond)
	detail := map[string]any{"name": h.Name, "url": h.URL, "severity": string(h.Severity), "events": h.Events, "withheld": h.Withheld.String(),
		"format": h.Format, "skip_cleared": h.SkipCleared}
	err = s.change(ctx, a, h.Org, "webhook.create", h.ID, detail, func(tx *store.Tx) error {
		var n int
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM webhook WHERE org = $1`, h.Org).Scan(&n); err != nil {
			return fmt.Errorf("count webhooks: %w", err)
		}
		if n >= maxWebhooks {
			return errs.E(errs.Exhausted, "an organisation may have %d webhooks; delete one first", maxWebhooks)
		}
		const q = `INSERT INTO webhook (org, id, name, url, secret, disabled, created_at, severity, events, withheld, format, sealed_url, skip_cleared, alarms_only)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, FALSE)`
		return store.Exec(ctx, tx, q, h.Org, h.ID, h.Name, h.URL, h.sealed, h.Disabled,
			h.Created.UnixMicro(), string(h.Severity), h.Events, h.Withheld.String(),
			h.Format, h.sealedURL, h.SkipCleared)
	})
	if err != nil {
		return Webhook{}, none, err
	}
	return h, plain, nil
}

// OneWebhook returns a webhook.
func (s *Service) OneWebhook(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (h Webhook, err error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return Webhook{}, err
	}
	h, err = store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (Webhook, error) {
		return readWebhook(ctx, tx, org, id)
	})
	return h, outage.Wrap(err)
}

// AllWebhooks lists the webhooks of an organisation.
func (s *Service) AllWebhooks(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Webhook, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	return view[Webhook](store.ForOrg(ctx, string(org)), s.DB, `SELECT `+webhookColumns+` FROM webhook WHERE org = $1 ORDER BY id`, org)
}

func readWebhook(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Webhook, error) {
	all, err := sealed.List(ctx, tx, (*Webhook).scan, `SELECT `+webhookColumns+` FROM webhook WHERE org = $1 AND id = $2`, org, id)
	if err == nil && len(all) == 0 {
		err = noWebhook(id)
	}
	if err != nil {
		return Webhook{}, err
	}
	return all[0], nil
}

// A WebhookChange is what is to be changed of a webhook; nil stays as it is.
type WebhookChange struct {
	Name, URL *string
	Severity  *Severity
	Disabled  *bool
	Events    *string

	Format      *string
	SkipCleared *bool
}

// UpdateWebhook changes a webhook. Whoever changes its URL must be allowed to read its
// events, and from then on it gets no details of alerts that they may not read.
func (s *Service) UpdateWebhook(ctx context.Context, a iam.Actor, org auth.OrgID, id string, c WebhookChange) (Webhook, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return Webhook{}, err
	}
	allowed, err := s.Access.AllowedForAll(ctx, a, org)
	if err != nil {
		return Webhook{}, err
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return Webhook{}, outage.Wrap(err)
	}
	var h Webhook
	detail := map[string]any{}
	err = s.change(ctx, a, org, "webhook.update", id, detail, func(tx *store.Tx) (err error) {
		if h, err = readWebhook(ctx, tx, org, id); err != nil {
			return err
		}
		approved := h.Events // for this URL
		if c.Name != nil {
			h.Name = *c.Name
		}
		moved, err := s.changeURL(&h, c, sealer)
		if err != nil {
			return err
		}
		if moved {
			h.Withheld = withheldFrom(allowed)
			approved = ""
			detail["withheld"] = h.Withheld.String()
		}
		if c.Severity != nil {
			h.Severity = *c.Severity
		}
		if c.Events != nil {
			h.Events, detail["events"] = *c.Events, *c.Events
		}
		if c.Disabled != nil {
			h.Disabled = *c.Disabled
		}
		if c.SkipCleared != nil {
			h.SkipCleared, h.AlarmsOnly = *c.SkipCleared, false
		}
		if err := checkWebhook(h); err != nil {
			return err
		}
		if err := mayAddEvents(allowed, approved, h.Events); err != nil {
			return err
		}
		detail["name"], detail["url"], detail["severity"], detail["disabled"] = h.Name, h.URL, string(h.Severity), h.Disabled
		detail["format"], detail["skip_cleared"] = h.Format, h.SkipCleared
		const q = `UPDATE webhook SET name = $3, url = $4, disabled = $5, severity = $6, events = $7, withheld = $8, paused_until = 0,
			format = $9, sealed_url = $10, skip_cleared = $11, alarms_only = $12 WHERE org = $1 AND id = $2`
		return store.Exec(ctx, tx, q, org, id, h.Name, h.URL, h.Disabled, string(h.Severity),
			h.Events, h.Withheld.String(), h.Format, h.sealedURL, h.SkipCleared, h.AlarmsOnly)
	})
	return h, err
}

// DeleteWebhook deletes a webhook. What was to be sent to it is not.
func (s *Service) DeleteWebhook(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	if err := s.Access.May(ctx, a, org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return err
	}
	return s.change(ctx, a, org, "webhook.delete", id, nil, func(tx *store.Tx) error {
		if _, err := readWebhook(ctx, tx, org, id); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM alert_delivery WHERE org = $1 AND target = $2`, org, id); err != nil {
			return err
		}
		return store.Exec(ctx, tx, `DELETE FROM webhook WHERE org = $1 AND id = $2`, org, id)
	})
}

// RotateSecret replaces the secret of a webhook. The former one signs too for a
// day, so that the receiver can change over without losing anything.
func (s *Service) RotateSecret(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (secret.String, error) {
	none := secret.String{}
	if err := s.Access.May(ctx, a, org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return none, err
	}
	plain := webhook.NewSecret()
	sealed, err := s.seal(ctx, org, id, plain)
	if err != nil {
		return none, err
	}
	err = s.change(ctx, a, org, "webhook.rotate", id, nil, func(tx *store.Tx) error {
		if _, err := readWebhook(ctx, tx, org, id); err != nil {
			return err
		}
		const q = `UPDATE webhook SET former = secret, former_until = $3, secret = $4 WHERE org = $1 AND id = $2`
		return store.Exec(ctx, tx, q, org, id, s.Now().Add(formerLife).UnixMicro(), sealed)
	})
	if err != nil {
		return none, err
	}
	return plain, nil
}

// Test has a message of no meaning sent to a webhook, and returns its delivery.
func (s *Service) Test(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Delivery, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return Delivery{}, err
	}
	now := s.Now().UTC().Truncate(time.Microsecond)
	body, err := json.Marshal(payload{typeTest, now, data{Org: org, Rule: "test", Subject: "webhook:" + id, Summary: "This is a test."}})
	if err != nil {
		return Delivery{}, err
	}
	var d Delivery
	err = s.change(ctx, a, org, "webhook.test", id, nil, func(tx *store.Tx) error {
		if _, err := readWebhook(ctx, tx, org, id); err != nil {
			return err
		}
		if err := resumeWebhook(ctx, tx, org, id); err != nil {
			return err
		}
		d, err = insertDelivery(ctx, tx, Delivery{Org: org, Kind: kindWebhook, Target: id, body: string(body), Created: now})
		return err
	})
	if err == nil {
		s.outbox.Wake()
	}
	return d, err
}
