package rollout

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Wake makes Run look at the rollouts soon.
func (s *Service) Wake() { s.wake.Notify() }

// Run advances the rollouts until ctx ends. Apart from backlogs, it works at most a fifth of the time.
func (s *Service) Run(ctx context.Context) {
	var backlogs sync.WaitGroup
	defer backlogs.Wait()
	backlogs.Go(func() { s.runBacklogs(ctx) })
	backlogs.Go(func() { s.runKeeping(ctx) })
	var open int
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) (err error) {
			open, err = s.round(ctx)
			return err
		},
		AtStart: true,
		Wake:    s.wake,
		Next: func(last background.Result) time.Duration {
			if open == 0 {
				return time.Minute
			}
			return min(max(30*last.Took, time.Second), 10*time.Second) // a large rollout may idle for weeks
		},
		Rest: func(last background.Result) time.Duration {
			return min(max(4*last.Took, 50*time.Millisecond), 10*time.Second)
		},
		Retry:   background.RetryAfter(10 * time.Second),
		Failure: "cannot advance a rollout",
	})
}

// round takes one step with each rollout that has work, and returns the number of such rollouts.
func (s *Service) round(ctx context.Context) (int, error) {
	all, err := store.Read(store.ForAll(ctx), s.DB, func(tx *store.Tx) ([]Rollout, error) {
		return selectRollouts(ctx, tx, `(`+isOpen+` OR EXISTS (SELECT 1 FROM rollout_device t
			WHERE t.org = r.org AND t.rollout = r.id AND t.state IN ('updating', 'watching', 'reverting'))) AND r.org IN (`+records.EnabledOrgs+`)`)
	})
	if err == nil && len(all) > 0 {
		err = s.Presence.Write(ctx)
	}
	if err != nil {
		return 0, err
	}
	for _, r := range all {
		for _, step := range []func(context.Context, Rollout) error{s.examine, s.advance, s.tell} {
			if problem := step(ctx, r); problem != nil {
				err = errors.Join(err, fmt.Errorf("%s of %s: %w", r.ID, r.org, problem))
				break
			}
		}
	}
	return len(all), err
}

// A writer makes the changes that were found necessary.
type writer func() error

// ifNeeded calls decide on a snapshot. If decide finds something to write, it is called again under the
// write lock, and its writer runs. This way most rounds and polls cost only a read.
func (s *Service) ifNeeded(ctx context.Context, org auth.OrgID, decide func(*store.Tx) (writer, error)) error {
	var write writer
	err := s.view(ctx, org, func(tx *store.Tx) (err error) {
		write, err = decide(tx)
		return err
	})
	if err != nil || write == nil {
		return err
	}
	turn, _ := s.turns.LoadOrStore(org, new(sync.Mutex))
	turn.(*sync.Mutex).Lock()
	defer turn.(*sync.Mutex).Unlock()
	return s.update(ctx, org, func(tx *store.Tx) error {
		if write, err = decide(tx); err != nil || write == nil {
			return err
		}
		return write()
	})
}

// free returns how many more devices may start. A tolerated failure frees its slot.
func (r Rollout) free() int {
	n := r.Devices
	room := r.Plan.Parallel - n[Updating] - n[Reverting]
	switch r.State {
	case Running:
		if !r.backlog.isEmpty() {
			return 0
		}
		return max(0, min(room, r.Phases[r.Phase-1]-n[Updating]-n[Watching]-n[Healthy]))
	case RollingBack:
		return max(0, room)
	}
	return 0
}

// phaseIsOver reports whether the counts of r allow its next phase, or its end.
func (r Rollout) phaseIsOver() bool {
	n := r.Devices
	return r.State == Running && r.backlog.isEmpty() && n[Updating]+n[Watching]+n[Reverting] == 0 && (r.free() == 0 || n[Waiting] == 0)
}

// advance stops or ends a rollout, opens its next phase, or refills its slots.
func (s *Service) advance(ctx context.Context, which Rollout) error {
	var counted failureCounts // on the snapshot, because that may take too long under the write lock
	return s.ifNeeded(ctx, which.org, func(tx *store.Tx) (writer, error) {
		r, err := read(ctx, tx, which.org, which.ID)
		if err != nil {
			return nil, err
		}
		if err := s.count(ctx, tx, &r); err != nil {
			return nil, err
		}
		emptied, err := isEmptied(ctx, tx, r)
		if err != nil {
			return nil, err
		}
		state, reason, err := s.stopReason(ctx, tx, r, &counted)
		enter := func(state, reason string) writer {
			return func() error { return s.enter(ctx, tx, self, &r, state, reason) }
		}
		n := r.Devices
		switch busy := n[Updating] + n[Watching] + n[Reverting]; {
		case err != nil:
		case emptied:
			return func() error { return s.suspend(ctx, tx, self, r) }, nil
		case state != "":
			return func() error { return s.stop(ctx, tx, r, state, reason) }, nil
		case r.State == RollingBack && r.backlog.isEmpty() && busy+n[ToRevert]+n[Stuck] == 0:
			return enter(RolledBack, r.reasonWithoutStuck()), nil
		case r.State == RollingBack && n[Stuck] > 0 && r.Reason == r.reasonWithoutStuck():
			return func() error {
				return s.stop(ctx, tx, r, RollingBack, strings.TrimPrefix(r.Reason+"; "+stuckReason, "; "))
			}, nil
		case r.phaseIsOver() && n[Waiting] == 0:
			return enter(Done, ""), nil
		case r.phaseIsOver() && r.Phase < len(r.Phases):
			for r.free() == 0 && r.Phase < len(r.Phases) { // in a small fleet, phases coincide
				r.Phase++
			}
			return enter(Running, ""), nil
		case r.slots != r.free():
			return func() error {
				return store.Exec(ctx, tx, `UPDATE rollout SET slots = $3 WHERE org = $1 AND id = $2`, r.org, r.ID, r.free())
			}, nil
		}
		return nil, err
	})
}

const stuckReason = "some devices cannot go back"

func (r Rollout) reasonWithoutStuck() string {
	return strings.TrimSuffix(strings.TrimSuffix(r.Reason, stuckReason), "; ")
}

// stop halts r or rolls it back, and raises an alert.
func (s *Service) stop(ctx context.Context, tx *store.Tx, r Rollout, state, reason string) error {
	if state == RollingBack && !r.goesBack() {
		if err := s.takeBack(ctx, tx, &r); err != nil {
			return err
		}
	}
	r.resumes = ""
	err := s.enter(ctx, tx, self, &r, state, reason)
	if err != nil {
		return err
	}
	return s.Alerts.Follow(ctx, tx, r.stoppedAlert(), alert.Open)
}

func (r Rollout) stoppedAlert() alert.Alert {
	return alert.Alert{Org: r.org, Rule: "rollout.stopped", Subject: r.Plan.Artifact + ", rollout " + r.ID, Summary: r.Reason}
}

const restoredReason = "it was restored from a backup or a standby region; resume it if it is still wanted"

// restored reports whether r comes from a backup, and may have been stopped since that was taken.
func (s *Service) restored(r Rollout) bool {
	return r.State == Running && s.Restored != nil && s.Restored(r.org).After(r.Changed)
}

// failureCounts decide between a halt and a rollback.
type failureCounts struct {
	last                string // the device that failed last, and why; "": nothing is counted yet
	settled, byFirmware int
}

// stopReason returns the state that a rollout must stop in, if any, and why.
func (s *Service) stopReason(ctx context.Context, tx *store.Tx, r Rollout, counted *failureCounts) (state, reason string, err error) {
	if !r.delivers() {
		return "", "", nil
	}
	if s.restored(r) {
		return Halted, restoredReason, nil
	}
	failures, tolerated := r.Devices[Failed], r.terms.failures.floor(r.Phases[r.Phase-1])
	if failures <= tolerated || r.backlog.Order != "" { // the order is to retry or skip them
		if _, err = artifact.Usable(ctx, tx, r.org, r.name, r.version); errs.Message(err) != "" {
			return Halted, errs.Message(err), nil
		}
		return "", "", err
	}
	const of = ` FROM rollout_device WHERE org = $1 AND rollout = $2 AND state = `
	const q = `SELECT device || ': ' || reason, (SELECT COUNT(*)` + of + `'healthy' AND changed_at < $3), (SELECT COUNT(*)` + of + `'failed' AND cause = '')` +
		of + `'failed' ORDER BY cause <> '', changed_at DESC LIMIT 1`
	if counted.last == "" {
		err = tx.QueryRowContext(ctx, q, r.org, r.ID, s.Now().Add(-proven).UnixMicro()).Scan(&counted.last, &counted.settled, &counted.byFirmware)
	}
	reason = "device " + counted.last
	if failures > 1 {
		reason = fmt.Sprintf("%d devices failed, last %s", failures, reason)
	}
	isProven := r.wasDone || counted.settled > r.Total/2 // a device that fails late does not roll back such a release
	if r.Plan.OnFailure == "halt" || isProven || counted.byFirmware <= tolerated {
		return Halted, reason, err
	}
	return RollingBack, reason, err
}
