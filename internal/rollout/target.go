package rollout

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

// The states of a device in a rollout.
const (
	Waiting   = "waiting"
	Updating  = "updating"
	Watching  = "watching" // it reported success, and the soak is not over
	Healthy   = "healthy"
	Current   = "current" // it had the version already
	Failed    = "failed"
	Skipped   = "skipped"
	ToRevert  = "to_revert"
	Reverting = "reverting"
	Reverted  = "reverted"
	Stuck     = "stuck" // it cannot go back

	// Problems is not a state, but selects the devices with a reason.
	Problems = "problems"
)

// DeviceStates returns the states of devices in the order in which they are shown.
func DeviceStates() []string {
	return []string{Healthy, Current, Watching, Updating, Waiting, Failed, ToRevert, Reverting, Reverted, Stuck, Skipped}
}

// A Target is one device of a rollout.
type Target struct {
	Type     string    `json:"type"`
	Device   string    `json:"id"`
	State    string    `json:"state" enum:"waiting,updating,watching,healthy,current,failed,skipped,to_revert,reverting,reverted,stuck"`
	Reason   string    `json:"reason,omitempty" doc:"What went wrong."`
	Phase    int       `json:"phase,omitempty" doc:"In which it started."`
	Previous string    `json:"previous,omitempty" doc:"The version it would go back to."`
	Via      string    `json:"via,omitempty"`
	Changed  time.Time `json:"changed,omitzero"`

	revision  int64  // counts writes, so that a verdict on an older row is dropped
	action    int64  // numbers this attempt for hawkBit
	request   string // of device management
	fetched   int    // how often it was sent the end of the file in this attempt
	installed bool   // it runs the rollout's version
	seen      bool   // it asked for updates after the soak
	connects  int    // during the soak
	connected time.Time
	started   time.Time
}

const targetColumns = `t.type, t.device, t.state, t.reason, t.phase, t.previous, t.via, t.changed_at, t.revision, t.action, t.request, t.fetched,
	t.installed, t.seen, t.connects, t.connected_at, t.started_at`

func (t *Target) fields() []any {
	return []any{&t.Type, &t.Device, &t.State, &t.Reason, &t.Phase, &t.Previous, &t.Via, store.Time(&t.Changed), &t.revision, &t.action, &t.request, &t.fetched,
		&t.installed, &t.seen, &t.connects, store.Time(&t.connected), store.Time(&t.started)}
}

func (t Target) name() string { return t.Type + ":" + t.Device }

func (t Target) busy() bool { return t.State == Updating || t.State == Reverting }

func (t Target) goesBack() bool {
	return t.State == ToRevert || t.State == Reverting || t.State == Reverted || t.State == Stuck
}

// wanted returns the version that t is to install.
func (t Target) wanted(r Rollout) string {
	if t.goesBack() {
		return t.Previous
	}
	return r.version
}

// begin starts an attempt.
func (t *Target) begin(r Rollout, via string, now time.Time) {
	if t.goesBack() {
		t.State = Reverting
	} else {
		t.State, t.Phase, t.Reason = Updating, r.Phase, ""
	}
	t.Via, t.fetched, t.started, t.Changed = via, 0, now, now
}

// succeed takes in that the device runs the wanted version.
func (t *Target) succeed(r Rollout, now time.Time) {
	t.Changed, t.installed, t.seen, t.connects = now, !t.goesBack(), false, 0
	switch {
	case t.goesBack():
		t.State = Reverted
	case t.Phase == 0:
		t.State = Current
	case r.goesBack():
		t.State = ToRevert
	case t.State == Failed: // running the version does not take a failure back
	default:
		t.State, t.Reason = Watching, ""
	}
}

func (t *Target) fail(reason string, now time.Time) {
	if t.Changed = now; t.goesBack() {
		t.State, t.Reason = Stuck, strings.TrimPrefix(t.Reason+"; cannot go back: "+reason, "; ")
	} else {
		t.State, t.Reason = Failed, reason
	}
	t.Reason = clip.Printable(t.Reason, 700)
}

// postpone frees the slot of a device that has installed nothing.
func (t *Target) postpone(r Rollout, now time.Time) {
	switch t.Changed = now; {
	case r.State == Cancelled, r.goesBack() && !t.goesBack():
		t.State = Skipped
	case t.goesBack():
		t.State = ToRevert
	default:
		t.State = Waiting
	}
}

// save writes t, unless its row has changed since it was read as old.
func (s *Service) save(ctx context.Context, tx *store.Tx, r Rollout, old, t Target) error {
	const q = `UPDATE rollout_device SET revision = revision + 1, state = $6, reason = $7, phase = $8, previous = $9, via = $10, action = $11, request = $12,
		fetched = $13, installed = $14, seen = $15, connects = $16, connected_at = $17, started_at = $18, changed_at = $19
		WHERE org = $1 AND rollout = $2 AND type = $3 AND device = $4 AND revision = $5 RETURNING revision`
	saved, err := store.Column[int64](ctx, tx, q, r.org, r.ID, t.Type, t.Device, t.revision, t.State, t.Reason, t.Phase, t.Previous, t.Via, t.action, t.request,
		t.fetched, t.installed, t.seen, t.connects, max(t.connected.UnixMicro(), 0), max(t.started.UnixMicro(), 0), max(t.Changed.UnixMicro(), 0))
	if tx.OnCommit(s.Wake); len(saved) == 0 || t.State == old.State {
		return err
	}
	switch {
	case t.State == Failed: // nobody else starts before the failure is weighed
		_, err = tx.ExecContext(ctx, `UPDATE rollout SET slots = 0 WHERE org = $1 AND id = $2`, r.org, r.ID)
	case t.busy():
		_, err = tx.ExecContext(ctx, `UPDATE rollout SET slots = slots - 1 WHERE org = $1 AND id = $2`, r.org, r.ID)
	case t.State == ToRevert && r.State == RolledBack: // it reported late
		err = s.enter(ctx, tx, self, &r, RollingBack, r.Reason)
	}
	if err == nil && (t.installed != old.installed || t.State == Failed || t.State == Stuck) {
		err = self.Record(ctx, tx, r.org, "rollout.result", t.name(), map[string]any{"rollout": r.ID, "version": t.wanted(r), "state": t.State, "reason": t.Reason})
	}
	return err
}

// Targets returns a page of a rollout's devices: all, those in one state, or Problems.
func (s *Service) Targets(ctx context.Context, a registry.Actor, org auth.OrgID, id, state string, p registry.Page) (all []Target, next string, err error) {
	if err := s.may(ctx, a, org, permission.DeviceRead); err != nil {
		return nil, "", err
	}
	if known := append(DeviceStates(), Problems); !slices.Contains(known, cmp.Or(state, Problems)) {
		return nil, "", errs.E(errs.Invalid, "state must be one of %s", strings.Join(known, ", "))
	}
	const q = `SELECT ` + targetColumns + ` FROM rollout_device t WHERE org = $1 AND rollout = $2 AND (type, device) > ($3, $4)
		AND ($5 IN ('', state) OR $5 = 'problems' AND reason <> '') ORDER BY type, device LIMIT $6`
	typ, device, _ := strings.Cut(clip.Line(p.After, 100), ":")
	err = s.view(ctx, org, func(tx *store.Tx) error {
		r, err := read(ctx, tx, org, id)
		if err == nil {
			all, err = store.Collect(ctx, tx, (*Target).fields, q, org, r.ID, typ, device, state, p.Limit+1)
		}
		return err
	})
	if len(all) > p.Limit {
		all, next = all[:p.Limit], all[p.Limit-1].name()
	}
	return all, next, err
}
