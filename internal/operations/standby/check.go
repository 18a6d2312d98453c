package standby

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Check reads everything in s, in its copy of the control group and in the other groups, and counts it in r.
func (s *State) Check(ctx context.Context, control *replica.Copy, groups cluster.Copies, r *cluster.DrillReport) error {
	if err := s.checkRegistry(ctx, r); err != nil {
		return err
	}
	for _, org := range s.orgs {
		if err := s.checkFiles(ctx, org, r); err != nil {
			return errs.While("the artifacts of organisation "+string(org), err)
		}
	}
	if err := s.checkHistory(ctx, control, r); err != nil { // what has not moved to the history groups yet
		return err
	}
	for n := cluster.Control + 1; n < len(groups.Kinds); n++ {
		err := groups.With(ctx, n, func(group *replica.Copy) error {
			if groups.Kinds[n] == cluster.KindHistory {
				return s.checkHistory(ctx, group, r)
			}
			return s.checkMessages(ctx, group, r)
		})
		if err != nil {
			return fmt.Errorf("group %d: %w", n, err)
		}
	}
	r.Notes = append(r.Notes, s.notes()...)
	return nil
}

func (s *State) checkRegistry(ctx context.Context, r *cluster.DrillReport) error {
	locked, err := s.Ring.Unreadable(ctx, records.AllOrgs)
	if err != nil {
		return err
	}
	if len(locked) > 0 {
		return fmt.Errorf("the keys of the organisations %v do not open", locked)
	}
	if err := s.Audit.Verify(ctx); err != nil {
		return err
	}
	if r.Audit, _, err = s.Audit.Newest(ctx); err != nil {
		return err
	}
	for _, org := range s.orgs {
		devices, err := store.Value[int64](store.ForOrg(ctx, string(org)), s.DB, `SELECT COUNT(*)`+records.FromDevices, org)
		if err != nil {
			return err
		}
		r.Orgs++
		r.Devices += devices
	}
	return nil
}

func (s *State) checkFiles(ctx context.Context, org auth.OrgID, r *cluster.DrillReport) error {
	files, err := s.files(ctx, org, time.Time{})
	if err != nil {
		return err
	}
	newer, err := s.files(ctx, org, r.Control) // PostgreSQL may be ahead of the files
	if err != nil {
		return err
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return err
	}
	for file, versions := range files {
		intact, err := s.Blobs.Intact(ctx, sealer, file)
		switch {
		case err != nil:
			return err
		case intact:
			r.Files++
		case s.inPostgres() && !r.Control.IsZero() && len(newer[file]) == len(versions):
			r.Notes = append(r.Notes, fmt.Sprintf("The artifact %s of organisation %s has not arrived yet.", versions[0], org))
		default:
			return fmt.Errorf("the file of %s is missing, or does not match its digest", versions[0])
		}
	}
	return nil
}

func (s *State) checkHistory(ctx context.Context, group *replica.Copy, r *cluster.DrillReport) error {
	return s.eachReading(ctx, group, time.Time{}, func(_ auth.OrgID, _ tsdb.Name, points []tsdb.Point) error {
		r.Readings += int64(len(points))
		return nil
	})
}

// checkMessages first loads the sessions, subscriptions and wills, as a new leader does.
func (s *State) checkMessages(ctx context.Context, group *replica.Copy, r *cluster.DrillReport) error {
	e, err := embedded.Open(ctx, embedded.Options{Dir: group.Dir, Replica: group, Log: slog.New(slog.DiscardHandler),
		Sealer: func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) { return s.Ring.Sealer(ctx, org) }})
	if err != nil {
		return err
	}
	if err := e.Close(); err != nil {
		return err
	}
	return s.eachMessage(ctx, group, func(queue *engine.SessionID, _ *engine.Message) error {
		if queue != nil {
			r.Queued++
		} else {
			r.Retained++
		}
		return nil
	})
}
