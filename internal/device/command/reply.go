package command

import (
	"context"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Guard returns a broker.Guard that stores replies and serves requests about jobs before they are
// acknowledged, and passes all other guarded messages to next.
func (s *Service) Guard(next broker.Guard) broker.Guard { return jobGuard{s, guard{s, next}} }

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
	if kind != auth.Device && kind != auth.Gateway && kind != auth.User && kind != auth.External {
		return match, false, nil
	}
	table, err := s.cfg.Access.Topics(ctx, m.Org)
	if err != nil {
		return match, false, err
	}
	match, isReply = matchReply(table, m.Topic)
	match.Type, _, err = records.FindType(ctx, s.cfg.DB, m.Org, table, match.Type, match.Device)
	if err != nil {
		return match, false, err
	}
	if !isReply || kind == auth.Device || kind == auth.Gateway {
		return match, isReply, nil
	}
	// A template must not exempt the users of a home from that home's checks.
	ctx = iam.ForOrg(ctx, m.Org)
	err = s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		isReply, err = records.ActsAsUser(ctx, tx, m.From)
		if err != nil || !isReply || kind != auth.User {
			return err
		}
		user, err := records.ReadUser(ctx, tx, m.Org, m.From.ID)
		isReply = user.Role == ""
		return err
	})
	return match, isReply, err
}

// StoreReply stores a reply that did not come by MQTT, but over the link of an edge agent. from is
// the device, as the caller has authenticated it. A reply to none of its own commands is ignored.
func (s *Service) StoreReply(ctx context.Context, from auth.Principal, id string, payload []byte) error {
	if id == "" || len(id) > mqtt.MaxString {
		return nil
	}
	typ, device := from.TypeAndID()
	properties := mqtt.Properties{CorrelationData: []byte(id)}
	m := &engine.Message{Org: from.Org, From: from, Payload: payload, Properties: properties.Carried()}
	return s.storeReply(iam.ForOrg(ctx, from.Org), mapping.Match{Type: typ, Device: device}, m)
}

const (
	// minReplyTimeout is the shortest wait for a second reply after an ambiguous one.
	minReplyTimeout = time.Minute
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
	in := incomingReply{Service: s, device: downlink.Device{Org: m.Org, Type: match.Type, ID: match.Device}, name: match.Name, message: m}
	in.reply = cleanReply(m.Payload)
	var candidates []row
	err := s.cfg.DB.View(ctx, func(tx *store.Tx) (err error) {
		in.declaration, err = readDeclaration(ctx, tx, m.Org, match.Type)
		if err != nil {
			return err
		}
		candidates, err = in.candidates(ctx, tx)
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
		in.preset = mapped.Preset
	}
	in.sealer, err = s.cfg.Ring.Sealer(ctx, m.Org)
	if err != nil {
		return err
	}
	// Judge before the transaction, for which other changes wait.
	current, _ := in.split(candidates)
	in.verdict, in.judged = in.judge(current[0]), current[0].ID
	if in.verdict.status == Delivered && len(current[0].interim) > 0 && !s.allowWrite(in.device) {
		return nil // the status says so already
	}
	return s.cfg.DB.Update(ctx, func(tx *store.Tx) error { return in.store(ctx, tx) })
}

// An incomingReply is a reply that is being matched with its command.
type incomingReply struct {
	*Service
	device      downlink.Device
	name        string // of the command, if the topic has it
	message     *engine.Message
	reply       []byte
	declaration Declaration
	preset      string
	sealer      *keyring.Sealer
	verdict     verdict
	judged      string // the id of the command for which verdict was computed
}

// judge returns the meaning of the reply, if it is for the command r.
func (in *incomingReply) judge(r row) verdict {
	v := in.declaration.judge(in.preset, r.Name, in.reply)
	isDeclared := in.declaration.Replies.Success != "" || in.declaration.definition(r.Name).Replies.Success != ""
	if in.preset != "tasmota" || isDeclared || v != (verdict{status: Succeeded}) {
		return v
	}
	c, err := r.open(in.sealer)
	if err != nil {
		return verdict{status: Succeeded, doubt: Assumed} // a damaged command must not make the device send its reply again
	}
	if showsOtherValue(c.Name, c.Payload, in.reply) {
		return verdict{Succeeded, Assumed, "the reply has another value than the command"}
	}
	return v
}

// id returns the id that the reply has, and reports whether it has or should have one.
func (in *incomingReply) id() (string, bool) {
	id := string(in.message.Properties.Properties().CorrelationData)
	if id == "" && in.declaration.IDField != "" {
		return textOf(fieldsOf(in.reply)[in.declaration.IDField]), true
	}
	return id, id != ""
}

// candidates returns the commands that the reply can be for, the oldest first.
func (in *incomingReply) candidates(ctx context.Context, tx *store.Tx) ([]row, error) {
	d := in.device
	speaks, err := speaksFor(ctx, tx, in.message.From, d)
	if err != nil || !speaks {
		return nil, err
	}
	const unanswered = `org = $1 AND type = $2 AND device = $3 AND job_version = 0 `
	id, hasID := in.id()
	if !hasID {
		const byOrder = unanswered + `AND reply IS NULL AND $4 IN ('', name) AND can_reply AND sends > 0
			AND (status <> 'failed' OR doubt IS NOT NULL) ORDER BY seq DESC LIMIT $5`
		rows, err := in.readRows(ctx, tx, byOrder, d.Org, d.Type, d.ID, in.name, maxCandidates)
		slices.Reverse(rows)
		return rows, err
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return nil, nil //nolint:nilerr // it answers somebody else's request
	}
	return in.readRows(ctx, tx, unanswered+`AND id = $4 AND (reply IS NULL OR doubt = 'ambiguous')`, d.Org, d.Type, d.ID, parsed.String())
}

// speaksFor reports whether a client receives commands and replies on behalf of a device.
func speaksFor(ctx context.Context, tx *store.Tx, who auth.Principal, d downlink.Device) (bool, error) {
	recipients, err := downlink.ReadRecipients(ctx, tx, d)
	return slices.ContainsFunc(recipients, func(r downlink.Recipient) bool { return r.Who == who }), err
}

// split sets apart the commands that have had an ambiguous reply and are overdue, unless no others
// are left. Otherwise one lost reply would make all later ones ambiguous.
func (in *incomingReply) split(candidates []row) (current, overdue []row) {
	for _, r := range candidates {
		if r.Doubt == Ambiguous && !r.replyDue.After(in.now()) {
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

// store updates the commands that the reply can be for.
func (in *incomingReply) store(ctx context.Context, tx *store.Tx) error {
	candidates, err := in.candidates(ctx, tx)
	if err != nil || len(candidates) == 0 {
		return err
	}
	current, overdue := in.split(candidates)
	first, v := &current[0], in.verdict
	if first.ID != in.judged {
		v = in.judge(*first)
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
	_, hasID := in.id()
	if hasID || len(current) == 1 && first.Doubt != Ambiguous {
		in.assign(first, v)
		tx.OnCommit(func() { in.queue.Interrupt(in.device, first.ID) }) // a lost acknowledgement must not hold up the next command
	} else {
		in.assignAmbiguous(current, v)
	}
	for _, r := range slices.Concat(current, overdue) {
		if err := in.updateRow(ctx, tx, &r); err != nil {
			return err
		}
	}
	return nil
}

// assign stores the reply with the one command that it is for.
func (in *incomingReply) assign(r *row, v verdict) {
	r.Status, r.Reason, r.Reply, r.interim = v.status, v.reason, nil, nil
	r.setDoubt(v.doubt)
	if r.Delivered.IsZero() {
		r.Delivered = in.now()
	}
	limit := MaxPayload
	if v.status == Delivered {
		limit = maxInterim
		r.interim = in.sealed(r, limit)
	} else {
		r.Reply = in.sealed(r, limit)
	}
	if len(in.reply) > limit {
		r.Reason = joinReasons(r.Reason, fmt.Sprintf("of the reply's %d bytes, the first %d are kept", len(in.reply), limit))
	}
}

// assignAmbiguous stores the reply with each command that it may be for, and changes no status. Each final reply ends
// the wait of the oldest command, so that replies are unambiguous again once all commands have been answered.
func (in *incomingReply) assignAmbiguous(rows []row, v verdict) {
	oldest := &rows[0]
	replyDue := oldest.replyDue
	if oldest.Doubt != Ambiguous {
		replyDue = in.now().Add(max(oldest.Expires.Sub(in.now()), minReplyTimeout))
	}
	for i := range rows {
		r := &rows[i]
		r.setDoubt(Ambiguous)
		r.interim, r.replyDue = in.sealed(r, maxInterim), replyDue
	}
	if v.status != Delivered {
		oldest.Reply, oldest.interim = in.sealed(oldest, MaxPayload), nil
	}
}

func (in *incomingReply) sealed(r *row, limit int) []byte {
	return in.sealer.Seal(nil, in.reply[:min(len(in.reply), limit)], sealedAs("reply", r.ID))
}
