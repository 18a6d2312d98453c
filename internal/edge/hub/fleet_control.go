package hub

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An EdgeFleetControl is an order to a fleet.
type EdgeFleetControl struct {
	Do         string `json:"do" enum:"pause,resume,back"`
	SkipFailed bool   `json:"skip_failed,omitempty" doc:"With resume: leave out the failed and the invalid devices."`
	Revision   int64  `json:"revision,omitempty" doc:"With back: the revision. 0 or absent: the last one that passed its phases."`
	Now        bool   `json:"now,omitempty" doc:"With back: do not wait for the maintenance window."`
}

// ControlFleet pauses or resumes a fleet, or takes it back to an earlier revision.
func (s *Service) ControlFleet(ctx context.Context, a iam.Actor, org auth.OrgID, name string, c EdgeFleetControl) (x EdgeFleet, err error) {
	err = s.withFleet(ctx, a, org, name, rbac.DeviceManage, func(ctx context.Context, tx *store.Tx, f fleet) (err error) {
		f.changed = s.Now()
		detail := map[string]any{}
		switch c.Do {
		case "pause":
			if f.state == Halted {
				return errs.E(errs.Conflict, "the fleet has halted, and sends nothing until you resume it")
			}
			f.state = Paused
		case "resume":
			detail["skip_failed"] = c.SkipFailed
			err = f.resume(ctx, tx, c.SkipFailed)
		case "back":
			detail["to"], err = s.goBack(ctx, tx, a, &f, c)
		default:
			err = errs.E(errs.Invalid, "do must be pause, resume or back")
		}
		if err != nil {
			return err
		}
		if err := f.save(ctx, tx); err != nil {
			return err
		}
		if err := s.Alerts.Follow(ctx, tx, haltedAlert(f), alert.Resolved); err != nil {
			return err
		}
		if err := f.record(ctx, tx, a, "edge.fleet."+c.Do, detail); err != nil {
			return err
		}
		x, err = s.describe(ctx, tx, f)
		return err
	})
	return x, err
}

func (f *fleet) resume(ctx context.Context, tx *store.Tx, skipFailed bool) error {
	f.state, f.reason = Running, ""
	if !skipFailed {
		return f.give(ctx, tx, orderRetry)
	}
	f.skipInvalid = true
	return f.give(ctx, tx, orderSkip)
}

// goBack makes an earlier text the newest revision, without phases, and returns its number.
// Devices that still run that text are sent nothing.
func (s *Service) goBack(ctx context.Context, tx *store.Tx, a iam.Actor, f *fleet, c EdgeFleetControl) (int64, error) {
	newest, err := f.readRevision(ctx, tx, 0)
	if err != nil {
		return 0, err
	}
	number := c.Revision
	if number == 0 {
		number = newest.Previous
	}
	if number == 0 {
		return 0, errs.E(errs.Conflict, "no earlier revision of this fleet has passed its phases; name one, or return single devices with keepmq edge rollback")
	}
	earlier, err := f.readRevision(ctx, tx, number)
	if err != nil {
		return 0, err
	}
	earlier.Comment = fmt.Sprint("Back to revision ", number)
	f.state, f.reason, f.phase = Running, "", f.schedule.Phases()
	f.skipInvalid, f.ignoreWindow = true, c.Now
	return number, s.addRevision(ctx, tx, a, f, earlier)
}

// Adopt hands a device that was configured by hand to the fleet that matches it.
func (s *Service) Adopt(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (x EdgeVariables, err error) {
	ctx, d, err := s.find(ctx, a, org, name, rbac.DeviceManage)
	if err != nil {
		return x, err
	}
	_, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceManage, rbac.SomeDevices)
	if err != nil {
		return x, err
	}
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		var f fleet
		if x, f, err = readVariables(ctx, tx, d); err != nil {
			return err
		}
		if x.Fleet == "" {
			return errs.E(errs.Conflict, "no fleet matches %s; keepmq edge fleet list shows their types and groups", d)
		}
		if !x.Manual {
			return nil
		}
		if err := mayAffectFleets(ctx, tx, []fleet{f}, reach, d); err != nil {
			return err
		}
		x.Manual = false
		if _, err := tx.ExecContext(ctx, `UPDATE edge_device SET manual = FALSE WHERE`+ofDevice, d.args()...); err != nil {
			return err
		}
		err := s.editProgress(ctx, tx, d, func(fleet string, p *progress) {
			if fleet == x.Fleet {
				*p = progress{state: Waiting, stale: true, phased: p.phased, changed: p.changed}
			}
		})
		if err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "edge.fleet.adopt", d.String(), map[string]any{"fleet": x.Fleet})
	})
	return x, err
}
