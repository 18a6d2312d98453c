package rollout

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Target is one device of a rollout.
type Target struct {
	Type     string    `json:"type"`
	Device   string    `json:"id"`
	State    string    `json:"state" enum:"waiting,updating,watching,healthy,current,failed,skipped,to_revert,reverting,reverted,stuck,superseded"`
	Reason   string    `json:"reason,omitempty" doc:"What went wrong."`
	Phase    int       `json:"phase,omitempty" doc:"In which it started."`
	Runs     string    `json:"runs,omitempty" doc:"The version it was last known to run."`
	Previous string    `json:"previous,omitempty" doc:"The version it would go back to."`
	Via      string    `json:"via,omitempty"`
	Changed  time.Time `json:"changed,omitzero"`

	attempt
	revision   int64     // counts writes, so that a verdict on an older row is dropped
	request    string    // of device management
	superseded bool      // the rollout has nothing to do for it; see stack
	released   string    // why the rollout no longer claims it
	initial    string    // the newer version that it ran at the start, which the rollout is meant to replace
	installed  bool      // it has what the rollout brings
	named      bool      // it has said so by naming the version, and not only by reporting a success
	confirmed  bool      // it has consented to the update
	tries      int       // failed downloads
	fallbacks  int       // how often it has lost the version lately
	cause      cause     // of its failure
	seen       bool      // it polled after the soak, or late in the time for its download
	connects   int       // during the soak, after a connection that broke
	wakings    int       // during the soak, after a proper disconnect
	connected  time.Time // the last of those that is counted
	habits     habits    // before the update
	started    time.Time
}

const targetColumns = `t.type, t.device, t.state, t.reason, t.phase, t.previous, t.via, t.changed_at, t.revision, t.request,
	t.action, t.offered, t.pending, t.fetched, t.partial, t.installed, t.confirmed, t.tries, t.fallbacks, t.cause,
	t.seen, t.connects, t.connected_at, t.started_at, t.logged,
	t.superseded, t.released, t.initial, t.named, t.wakings, t.habit_period, t.habit_sleep, t.habit_poll, t.habit_abrupt,
	COALESCE((SELECT w.version FROM device_software w WHERE w.org = t.org AND w.type = t.type AND w.device = t.device
		AND w.name = (SELECT name FROM rollout WHERE org = t.org AND id = t.rollout)), '')`

func (t *Target) fields() []any {
	return []any{&t.Type, &t.Device, &t.State, &t.Reason, &t.Phase, &t.Previous, &t.Via, store.Time(&t.Changed), &t.revision, &t.request,
		&t.action, &t.offered, &t.pending, &t.fetched, &t.partial, &t.installed, &t.confirmed, &t.tries, &t.fallbacks, &t.cause,
		&t.seen, &t.connects, store.Time(&t.connected), store.Time(&t.started), &t.logged,
		&t.superseded, &t.released, &t.initial, &t.named, &t.wakings, &t.habits.period, &t.habits.sleep, &t.habits.poll, &t.habits.abrupt, &t.Runs}
}

func (t Target) name() string { return t.Type + ":" + t.Device }

// wanted returns the version that t is to install.
func (t Target) wanted(r Rollout) string {
	if t.goesBack() {
		return t.Previous
	}
	return r.version
}

// writeRow stores t, unless its row has changed since it was read as old, and reports whether it did.
// The rollout's counts, slots and state follow.
func (s *Service) writeRow(ctx context.Context, tx *store.Tx, r Rollout, old, t Target) (bool, error) {
	old.Runs = t.Runs // that is stored with the device
	if t == old {
		return false, nil
	}
	const q = `UPDATE rollout_device SET revision = revision + 1, state = $6, reason = $7, phase = $8, previous = $9, via = $10, request = $11,
		action = $12, offered = $13, pending = $14, fetched = $15, partial = $16, installed = $17, confirmed = $18, tries = $19, fallbacks = $20, cause = $21,
		seen = $22, connects = $23, connected_at = $24, started_at = $25, changed_at = $26, logged = $27,
		superseded = $28, released = $29, initial = $30, named = $31, wakings = $32,
		habit_period = $33, habit_sleep = $34, habit_poll = $35, habit_abrupt = $36
		WHERE org = $1 AND rollout = $2 AND type = $3 AND device = $4 AND revision = $5`
	n, err := store.Affected(ctx, tx, q, r.org, r.ID, t.Type, t.Device, t.revision, t.State, t.Reason, t.Phase, t.Previous, t.Via, t.request,
		t.action, t.offered, t.pending, t.fetched, t.partial, t.installed, t.confirmed, t.tries, t.fallbacks, string(t.cause),
		t.seen, t.connects, max(t.connected.UnixMicro(), 0), max(t.started.UnixMicro(), 0), max(t.Changed.UnixMicro(), 0), t.logged,
		t.superseded, t.released, t.initial, t.named, t.wakings,
		int64(t.habits.period), int64(t.habits.sleep), int64(t.habits.poll), t.habits.abrupt)
	tx.OnCommit(s.Wake)
	if err != nil || n == 0 {
		return false, err
	}
	if err := moveCount(ctx, tx, r, old.State, t.State, 1); err != nil {
		return false, err
	}
	if err := record(ctx, tx, r, old, t); err != nil {
		return false, err
	}
	err = s.updateRollout(ctx, tx, r, old, t)
	return err == nil, err
}

// updateRollout takes or closes slots, and opens an ended rollout again, as the change of one device demands.
func (s *Service) updateRollout(ctx context.Context, tx *store.Tx, r Rollout, old, t Target) error {
	moved := t.State != old.State
	differs := moved && (t.queued() || t.State == Stuck || t.State == Failed && r.State == Done)
	isGivenBack := r.resumes != "" && old.superseded && !t.superseded && t.State != Superseded
	if !r.Open() && (differs || isGivenBack) {
		if err := s.reopen(ctx, tx, r); err != nil {
			return err
		}
	}
	switch {
	case moved && t.State == Failed: // no other device starts before the failure is evaluated
		return store.Exec(ctx, tx, `UPDATE rollout SET slots = 0 WHERE org = $1 AND id = $2`, r.org, r.ID)
	case moved && t.busy():
		return store.Exec(ctx, tx, `UPDATE rollout SET slots = slots - 1 WHERE org = $1 AND id = $2`, r.org, r.ID)
	}
	return nil
}

// record audits a device's consent, its results and its failures.
func record(ctx context.Context, tx *store.Tx, r Rollout, old, t Target) error {
	gaveUp := t.State != old.State && (t.State == Failed || t.State == Stuck)
	switch {
	case t.confirmed != old.confirmed:
		return self.Record(ctx, tx, r.org, "rollout.confirm", t.name(), map[string]any{"rollout": r.ID, "confirmed": t.confirmed})
	case t.installed != old.installed && !old.superseded, gaveUp:
		details := map[string]any{"rollout": r.ID, "version": t.wanted(r), "state": t.State, "reason": t.Reason}
		return self.Record(ctx, tx, r.org, "rollout.result", t.name(), details)
	}
	return nil
}

// Targets returns a page of a rollout's devices: all, those in one state, or Problems.
func (s *Service) Targets(ctx context.Context, a iam.Actor, org auth.OrgID, id, state string, p iam.Page) (all []Target, next string, err error) {
	if err := s.may(ctx, a, org, rbac.DeviceRead); err != nil {
		return nil, "", err
	}
	if known := append(DeviceStates(), Problems); !slices.Contains(known, cmp.Or(state, Problems)) {
		return nil, "", errs.E(errs.Invalid, "state must be one of %s", strings.Join(known, ", "))
	}
	chosen := `(type, device) > ($3, $4) ORDER BY type, device`
	if state == Problems {
		chosen = `reason <> '' AND ` + chosen
	} else if state != "" { // written as a range, or SQLite would read the devices in all states
		chosen = `(state, type, device) > ('` + state + `', $3, $4) AND state <= '` + state + `' ORDER BY state, type, device`
	}
	q := `SELECT ` + targetColumns + ` FROM rollout_device t WHERE org = $1 AND rollout = $2 AND ` + chosen + ` LIMIT $5`
	typ, device, _ := strings.Cut(safetext.Line(p.After, auth.MaxDeviceName), ":")
	err = s.view(ctx, org, func(tx *store.Tx) error {
		r, err := read(ctx, tx, org, id)
		if err == nil {
			all, err = store.Collect(ctx, tx, (*Target).fields, q, org, r.ID, typ, device, p.Limit+1)
		}
		return err
	})
	if len(all) > p.Limit {
		all, next = all[:p.Limit], all[p.Limit-1].name()
	}
	return all, next, err
}
