package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// eventMark starts the Alert of an event's delivery. Those are counted and pruned
// apart, so that many events never push out an alert.
const eventMark = "event:"

var events = strings.Fields(`artifact.pushed artifact.deleted artifact.quarantined artifact.released artifact.downloaded
	rollout.running rollout.paused rollout.halted rollout.rolling_back rollout.rolled_back rollout.done rollout.cancelled`)

// Event returns the type of the event that d carries, or "".
func (d Delivery) Event() string {
	_, event, _ := strings.Cut(d.Alert, eventMark)
	return event
}

func patterns(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

func wants(list, event string) bool {
	return slices.ContainsFunc(patterns(list), func(p string) bool { ok, _ := path.Match(p, event); return ok })
}

func checkEvents(list string) error {
	if len(list) > 500 {
		return errs.E(errs.Invalid, "events must have at most 500 characters")
	}
	for _, p := range patterns(list) {
		if !slices.ContainsFunc(events, func(event string) bool { return wants(p, event) }) {
			return errs.E(errs.Invalid, "events: %.40q matches none of %s", p, strings.Join(events, ", "))
		}
	}
	return nil
}

// eventPermissions has the permission needed to read the data of an event, by the first part of its type.
var eventPermissions = map[string]rbac.Permission{
	"artifact": rbac.ArtifactRead,
	"rollout":  rbac.DeviceRead,
}

// mayReadEvent returns an error unless allowed covers the data of an event.
func mayReadEvent(allowed rbac.Set, event string) error {
	subject, _, _ := strings.Cut(event, ".")
	needs, known := eventPermissions[subject]
	if !known {
		return errs.E(errs.Denied, "the event %s is unknown", event)
	}
	if !allowed.Has(needs) {
		return errs.E(errs.Denied, "the event %s requires the permission %q for the whole organisation", event, needs)
	}
	return nil
}

// mayAddEvents checks that allowed covers each newly selected event: each that matches the patterns in after,
// but not those in before.
func mayAddEvents(allowed rbac.Set, before, after string) error {
	for _, event := range events {
		if !wants(after, event) || wants(before, event) {
			continue
		}
		if err := mayReadEvent(allowed, event); err != nil {
			return err
		}
	}
	return nil
}

// withoutData returns the body of an event's delivery with a reason in place of its data.
func withoutData(body string, reason error) (string, error) {
	var fields map[string]any
	if err := json.Unmarshal([]byte(body), &fields); err != nil {
		return "", fmt.Errorf("read delivery: %w", err)
	}
	fields["data"] = map[string]string{"withheld": errs.Message(reason)}
	text, err := json.Marshal(fields)
	return string(text), err
}

// Announce queues an event, within the caller's transaction, for the webhooks that
// asked for it. It raises no alert and sends no e-mail.
func (s *Service) Announce(ctx context.Context, tx *store.Tx, org auth.OrgID, event string, data any) error {
	hooks, err := sealed.List(ctx, tx, (*Contact).scan,
		`SELECT `+contactColumns+` FROM contact WHERE org = $1 AND disabled = FALSE AND events <> ''`, org)
	now := s.Now().UTC()
	for _, h := range hooks {
		if !wants(h.Events, event) {
			continue
		}
		body, err := json.Marshal(map[string]any{"type": event, "timestamp": now, "org": org, "data": data})
		if err == nil {
			d := h.delivery()
			d.Alert, d.body, d.Created = eventMark+event, string(body), now
			_, err = insertDelivery(ctx, tx, d)
		}
		if err != nil {
			return err
		}
		tx.OnCommit(s.outbox.Wake)
	}
	return err
}

// pruneDeliveries makes room for d among its receiver's alerts, or among its events. An alert that waits is never dropped.
func pruneDeliveries(ctx context.Context, tx *store.Tx, d Delivery) error {
	const alike = `org = $1 AND target = $4 AND (alert LIKE '` + eventMark + `%') = $2`
	const q = `DELETE FROM alert_delivery WHERE ` + alike + ` AND ($2 OR ended_at <> 0)
		AND id <= (SELECT id FROM alert_delivery WHERE ` + alike + ` ORDER BY id DESC LIMIT 1 OFFSET $3)`
	_, err := tx.ExecContext(ctx, q, d.Org, d.Event() != "", maxDeliveries-1, d.storedTarget(tx))
	return errs.While("delete old deliveries", err)
}
