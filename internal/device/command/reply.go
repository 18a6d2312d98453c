package command

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Guard returns a broker.Guard that stores replies before they are acknowledged, and passes all
// other guarded messages to next.
func (s *Service) Guard(next broker.Guard) broker.Guard { return guard{s, next} }

type guard struct {
	*Service
	next broker.Guard
}

// Check implements broker.Guard. A reply that answers nothing is ignored and not refused, because
// a refusal would disconnect a client of MQTT 3.1.1, which would then send it again.
func (g guard) Check(ctx context.Context, m *engine.Message) error {
	_, isReply, err := g.recognise(ctx, m)
	if err != nil || isReply {
		return outage.Wrap(err)
	}
	return g.next.Check(ctx, m)
}

// Admit implements broker.Guard.
func (g guard) Admit(ctx context.Context, m *engine.Message) (handed func(), err error) {
	match, isReply, err := g.recognise(ctx, m)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	if !isReply {
		return g.next.Admit(ctx, m)
	}
	if err := g.storeReply(iam.ForOrg(ctx, m.Org), match, m); err != nil {
		return nil, outage.Wrap(err)
	}
	return func() {}, nil
}

// recognise reports whether a guarded message is a reply, and what its topic says.
func (s *Service) recognise(ctx context.Context, m *engine.Message) (match mapping.Match, isReply bool, err error) {
	kind := m.From.Kind
	if kind != auth.Device && kind != auth.Gateway && kind != auth.User {
		return match, false, nil
	}
	table, err := s.cfg.Access.Topics(ctx, m.Org)
	if err != nil {
		return match, false, err
	}
	match, isReply = matchReply(table, m.Topic)
	if !isReply || kind != auth.User {
		return match, isReply, nil
	}
	// A template must not exempt the users of a home from that home's checks.
	ctx = iam.ForOrg(ctx, m.Org)
	err = s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		org, err := records.ReadOrg(ctx, tx, m.Org)
		isReply = org.Profile == records.ProfilePlain
		return err
	})
	return match, isReply, err
}

// storeReply gives a reply to its command, if there is one. The first final reply counts.
func (s *Service) storeReply(ctx context.Context, match mapping.Match, m *engine.Message) error {
	if m.Retain && len(m.Payload) == 0 {
		return nil // it deletes a retained message
	}
	d := downlink.Device{Org: m.Org, Type: match.Type, ID: match.Device}
	candidates, err := store.Read(ctx, s.cfg.DB, func(tx *store.Tx) ([]string, error) {
		return s.findAnswered(ctx, tx, d, match.Name, m)
	})
	if err != nil || len(candidates) == 0 {
		return err
	}
	sealer, err := s.cfg.Ring.Sealer(ctx, m.Org)
	if err != nil {
		return err
	}
	id, status, reason := candidates[0], statusOf(m.Payload), ""
	if len(candidates) > 1 {
		reason = fmt.Sprintf("the reply has no id and %d commands awaited one, so it was given to the oldest", len(candidates))
	}
	if len(m.Payload) > MaxPayload {
		reason = joinReasons(reason, fmt.Sprintf("of the reply's %d bytes, the first %d are kept", len(m.Payload), MaxPayload))
	}
	return s.change(ctx, m.Org, id, func(tx *store.Tx, r *row) (bool, error) {
		if r.Replied || r.Status == status && status == Delivered {
			return false, nil
		}
		r.Status, r.Reason = status, reason
		if status != Delivered {
			r.Reply = sealer.Seal(nil, m.Payload[:min(len(m.Payload), MaxPayload)], sealedAs("reply", id))
		}
		if r.Delivered.IsZero() {
			r.Delivered = s.now()
		}
		tx.OnCommit(func() { s.queue.Interrupt(d, id) }) // a lost acknowledgement must not hold up the next command
		return true, nil
	})
}

// findAnswered returns the ids of the commands that a reply can be for, the oldest first. A reply
// with an id is for that command only. name, unless it is empty, is the command that its topic names.
func (s *Service) findAnswered(ctx context.Context, tx *store.Tx, d downlink.Device, name string, m *engine.Message) ([]string, error) {
	recipients, err := downlink.ReadRecipients(ctx, tx, d)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(recipients, func(r downlink.Recipient) bool { return r.Who == m.From }) {
		return nil, nil
	}
	const unanswered = `SELECT id FROM device_command WHERE org = $1 AND type = $2 AND device = $3 AND reply IS NULL `
	id := string(m.Properties.Properties().CorrelationData)
	if id == "" {
		field, err := store.Column[string](ctx, tx, `SELECT id_field FROM command_declaration WHERE org = $1 AND type = $2 AND id_field <> ''`, d.Org, d.Type)
		if err != nil {
			return nil, errs.While("read the field of ids", err)
		}
		if len(field) == 0 {
			const byOrder = unanswered + `AND $4 IN ('', name) AND can_reply AND sends > 0 AND expires_at > $5
				AND status IN ('queued', 'sent', 'delivered', 'cancelled') ORDER BY seq`
			return store.Column[string](ctx, tx, byOrder, d.Org, d.Type, d.ID, name, s.now().UnixMicro())
		}
		id = textOf(fieldsOf(m.Payload)[field[0]])
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return nil, nil //nolint:nilerr // it answers somebody else's request
	}
	return store.Column[string](ctx, tx, unanswered+`AND id = $4`, d.Org, d.Type, d.ID, parsed.String())
}
