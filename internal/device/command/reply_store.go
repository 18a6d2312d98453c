package command

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// minPatience is for how long at least a second reply is awaited after an ambiguous one.
	minPatience = time.Minute
	// maxCandidates bounds the commands that one reply is shown with.
	maxCandidates = 100
	// maxInterim is how much is kept of a reply that is not final.
	maxInterim = 4 << 10
)

// storeReply gives a reply to its command, if there is one. The first final reply counts, however late it is.
func (s *Service) storeReply(ctx context.Context, match mapping.Match, m *engine.Message) error {
	if m.Retain && len(m.Payload) == 0 {
		return nil // it deletes a retained message
	}
	a := arrival{Service: s, device: downlink.Device{Org: m.Org, Type: match.Type, ID: match.Device}, name: match.Name, message: m}
	a.reply = cleanReply(m.Payload)
	var candidates []row
	err := s.cfg.DB.View(ctx, func(tx *store.Tx) (err error) {
		a.declaration, err = readDeclaration(ctx, tx, m.Org, match.Type)
		if err != nil {
			return err
		}
		candidates, err = a.candidates(ctx, tx)
		return err
	})
	if err != nil || len(candidates) == 0 {
		return err
	}
	table, err := s.cfg.Access.Topics(ctx, m.Org)
	if err != nil {
		return err
	}
	if mapped := table.Of(match.Type); mapped != nil {
		a.preset = mapped.Preset
	}
	a.sealer, err = s.cfg.Ring.Sealer(ctx, m.Org)
	if err != nil {
		return err
	}
	// Judge before the transaction, for which other changes wait.
	current, _ := a.split(candidates)
	a.verdict = a.declaration.judge(a.preset, current[0].Name, a.reply)
	if a.verdict.status == Delivered && len(current[0].interim) > 0 && !s.allowWrite(a.device) {
		return nil // the status says so already
	}
	return s.cfg.DB.Update(ctx, func(tx *store.Tx) error { return a.store(ctx, tx, current[0].Name) })
}

// An arrival is a reply on its way to its command.
type arrival struct {
	*Service
	device      downlink.Device
	name        string // of the command, if the topic has it
	message     *engine.Message
	reply       []byte
	declaration Declaration
	preset      string
	sealer      *keyring.Sealer
	verdict     verdict
}

// id returns the id that the reply has, and reports whether it has or should have one.
func (a *arrival) id() (string, bool) {
	id := string(a.message.Properties.Properties().CorrelationData)
	if id == "" && a.declaration.IDField != "" {
		return textOf(fieldsOf(a.reply)[a.declaration.IDField]), true
	}
	return id, id != ""
}

// candidates returns the commands that the reply can be for, the oldest first.
func (a *arrival) candidates(ctx context.Context, tx *store.Tx) ([]row, error) {
	d := a.device
	speaks, err := speaksFor(ctx, tx, a.message.From, d)
	if err != nil || !speaks {
		return nil, err
	}
	const unanswered = `org = $1 AND type = $2 AND device = $3 AND job_version = 0 `
	id, hasID := a.id()
	if !hasID {
		const byOrder = unanswered + `AND reply IS NULL AND $4 IN ('', name) AND can_reply AND sends > 0
			AND (status <> 'failed' OR doubt IS NOT NULL) ORDER BY seq DESC LIMIT $5`
		rows, err := a.readRows(ctx, tx, byOrder, d.Org, d.Type, d.ID, a.name, maxCandidates)
		slices.Reverse(rows)
		return rows, err
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return nil, nil //nolint:nilerr // it answers somebody else's request
	}
	return a.readRows(ctx, tx, unanswered+`AND id = $4 AND (reply IS NULL OR doubt = 'ambiguous')`, d.Org, d.Type, d.ID, parsed.String())
}

// speaksFor reports whether a client receives and answers for a device.
func speaksFor(ctx context.Context, tx *store.Tx, who auth.Principal, d downlink.Device) (bool, error) {
	recipients, err := downlink.ReadRecipients(ctx, tx, d)
	return slices.ContainsFunc(recipients, func(r downlink.Recipient) bool { return r.Who == who }), err
}

// split sets apart the commands that have had an ambiguous reply and are overdue, unless no others
// are left. Otherwise one lost reply would make all later ones ambiguous.
func (a *arrival) split(candidates []row) (current, overdue []row) {
	for _, r := range candidates {
		if r.Doubt == Ambiguous && !r.replyDue.After(a.now()) {
			overdue = append(overdue, r)
		} else {
			current = append(current, r)
		}
	}
	if len(current) == 0 {
		return overdue, nil
	}
	return current, overdue
}

// store changes the commands that the reply can be for. judged is the name for which it has its verdict.
func (a *arrival) store(ctx context.Context, tx *store.Tx, judged string) error {
	candidates, err := a.candidates(ctx, tx)
	if err != nil || len(candidates) == 0 {
		return err
	}
	current, overdue := a.split(candidates)
	first, v := &current[0], a.verdict
	if first.Name != judged {
		v = a.declaration.judge(a.preset, first.Name, a.reply)
	}
	if v.status == Delivered {
		overdue = nil
	}
	for i := range overdue {
		overdue[i].Reply = overdue[i].interim
	}
	if len(overdue) > 0 {
		v.doubt, v.reason = Assumed, joinReasons(v.reason, "the reply has no id, and that to an earlier command is taken to be lost")
	}
	_, hasID := a.id()
	if hasID || len(current) == 1 && first.Doubt != Ambiguous {
		a.give(first, v)
		tx.OnCommit(func() { a.queue.Interrupt(a.device, first.ID) }) // a lost acknowledgement must not hold up the next command
	} else {
		a.share(current, v)
	}
	for _, r := range slices.Concat(current, overdue) {
		if err := a.updateRow(ctx, tx, &r); err != nil {
			return err
		}
	}
	return nil
}

// give gives the reply to the one command that it is for.
func (a *arrival) give(r *row, v verdict) {
	r.Status, r.Reason, r.Reply, r.interim = v.status, v.reason, nil, nil
	r.setDoubt(v.doubt)
	if r.Delivered.IsZero() {
		r.Delivered = a.now()
	}
	limit := MaxPayload
	if v.status == Delivered {
		limit = maxInterim
		r.interim = a.sealed(r, limit)
	} else {
		r.Reply = a.sealed(r, limit)
	}
	if len(a.reply) > limit {
		r.Reason = joinReasons(r.Reason, fmt.Sprintf("of the reply's %d bytes, the first %d are kept", len(a.reply), limit))
	}
}

// share shows the reply with each command that it may be for, and changes the status of none. Each final
// reply ends the wait of the oldest, so that the next command is alone again once all have been answered.
func (a *arrival) share(rows []row, v verdict) {
	oldest := &rows[0]
	replyDue := oldest.replyDue
	if oldest.Doubt != Ambiguous {
		replyDue = a.now().Add(max(oldest.Expires.Sub(a.now()), minPatience))
	}
	for i := range rows {
		r := &rows[i]
		r.setDoubt(Ambiguous)
		r.interim, r.replyDue = a.sealed(r, maxInterim), replyDue
	}
	if v.status != Delivered {
		oldest.Reply, oldest.interim = a.sealed(oldest, MaxPayload), nil
	}
}

func (a *arrival) sealed(r *row, limit int) []byte {
	return a.sealer.Seal(nil, a.reply[:min(len(a.reply), limit)], sealedAs("reply", r.ID))
}
