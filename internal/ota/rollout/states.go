package rollout

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a device in a rollout.
const (
	Waiting   = "waiting"
	Updating  = "updating"
	Watching  = "watching" // it runs the version, and the soak is not over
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

// An event is something that may change the state of a device.
type event string

// What the server learns about one device.
const (
	started       event = "started"        // its turn has come
	postponed     event = "postponed"      // it has installed nothing, and gives its slot back
	hadVersion    event = "had version"    // it runs the version, and never got it from this rollout
	installed     event = "installed"      // there is evidence that it runs the version
	installedLate event = "installed late" // the same, after the timeout
	soaked        event = "soaked"         // it has stayed healthy for long enough
	failed        event = "failed"
	lostVersion   event = "lost version" // it was reset, or has fallen back
	replaced      event = "replaced"     // it has got a newer version from elsewhere
	wentBack      event = "went back"    // there is evidence that it has left the withdrawn version
	disabled      event = "disabled"
)

// What an operator or the rollout orders.
const (
	retried    event = "retried"
	rewatched  event = "watched again" // it has the version, and gets another soak
	leftOut    event = "left out"
	rolledBack event = "rolled back" // it has the version
	withheld   event = "withheld"    // it has not started, and will not
	cancelled  event = "cancelled"
	takenOver  event = "taken over" // by a newer rollout
)

// transitions is the state machine of a device in a rollout: the state that follows each
// event. An event that a state does not list leaves it as it is.
var transitions = map[string]map[event]string{
	Waiting:   {started: Updating, hadVersion: Current, installed: Watching, withheld: Skipped, cancelled: Skipped, takenOver: Skipped, failed: Failed},
	Updating:  {postponed: Waiting, installed: Watching, failed: Failed, disabled: Skipped, takenOver: Skipped},
	Watching:  {soaked: Healthy, failed: Failed, rolledBack: ToRevert, disabled: Skipped, takenOver: Skipped},
	Healthy:   {failed: Failed, lostVersion: Waiting, replaced: Skipped, rolledBack: ToRevert, disabled: Skipped},
	Current:   {failed: Failed, lostVersion: Waiting, replaced: Skipped},
	Failed:    {installedLate: Watching, retried: Waiting, rewatched: Watching, leftOut: Skipped, rolledBack: ToRevert},
	Skipped:   {hadVersion: Current, installed: Watching, installedLate: Watching, rolledBack: ToRevert},
	ToRevert:  {started: Reverting, wentBack: Reverted, failed: Stuck, cancelled: Skipped, disabled: Skipped, takenOver: Skipped},
	Reverting: {postponed: ToRevert, wentBack: Reverted, failed: Stuck, disabled: Skipped, takenOver: Skipped},
	Reverted:  {installed: ToRevert},
	Stuck:     {wentBack: Reverted, retried: ToRevert},
}

// apply moves t along the table, and reports whether its state lists the event.
func (t *Target) apply(e event, now time.Time) bool {
	next, listed := transitions[t.State][e]
	if listed {
		t.State, t.Changed, t.cause = next, now, ""
	}
	return listed
}

// catchUp gives t the order that the other devices got when the rollout was stopped.
func (t *Target) catchUp(r Rollout, now time.Time) {
	switch {
	case r.State == Cancelled:
		t.apply(cancelled, now)
	case r.goesBack() && t.installed:
		t.apply(rolledBack, now)
	case r.goesBack():
		t.apply(withheld, now)
	}
}

// applyAll applies an event to those of some devices of r that meet an SQL condition.
func (s *Service) applyAll(ctx context.Context, tx *store.Tx, r Rollout, some subset, e event, where string) error {
	for _, state := range DeviceStates() { // no order leads to a state that lists it too
		next, listed := transitions[state][e]
		if !listed {
			continue
		}
		q := iam.Statement{Args: []any{r.org, r.ID, state, next, s.Now().UnixMicro()}}
		query := `UPDATE rollout_device AS t SET revision = revision + 1, state = $4, changed_at = $5
			WHERE org = $1 AND rollout = $2 AND state = $3 AND ` + some.condition(&q) + ` AND ` + where
		n, err := store.Affected(ctx, tx, query, q.Args...)
		if err != nil {
			return err
		}
		if err := moveCount(ctx, tx, r, state, next, n); err != nil {
			return err
		}
	}
	return nil
}

func (t Target) queued() bool { return t.State == Waiting || t.State == ToRevert }

func (t Target) busy() bool { return t.State == Updating || t.State == Reverting }

func (t Target) goesBack() bool {
	return t.State == ToRevert || t.State == Reverting || t.State == Reverted || t.State == Stuck
}
