package bulk

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/fleetwalk"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A storedFilter is the content of a job's column "filter".
type storedFilter struct {
	Filter
	// BySelector says that the job's position is a cursor of package fleetwalk. Otherwise it is a cursor of Find.
	BySelector bool               `json:",omitempty"`
	Baseline   fleetwalk.Baseline `json:",omitzero"`
	// Newer counts the devices that the filter has found, and that the job has left out because they are newer than it.
	Newer int64 `json:",omitempty"`
}

// fitsSelector reports whether a selector alone chooses the devices of n.
func (n NewJob) fitsSelector() bool {
	return len(n.Devices) == 0 && n.Filter == Filter{Type: n.Filter.Type, Group: n.Filter.Group, Where: n.Filter.Where}
}

// walk returns a walk through the devices with n's type, group and condition that the actor may read now, and the context for it.
func (s *Service) walk(ctx context.Context, a iam.Actor, org auth.OrgID, n NewJob) (context.Context, fleetwalk.Walk, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	chosen := selector.Selector{Type: n.Filter.Type, Group: n.Filter.Group, Where: n.Filter.Where}
	return ctx, fleetwalk.Walk{DB: s.DB, Reach: reach, Selector: chosen, Size: n.Action.batchSize()}, err
}

// baselineOf returns the baseline of a new job. Named devices need none, because each one that is lost counts as a failure.
func (s *Service) baselineOf(ctx context.Context, j Job) (fleetwalk.Baseline, error) {
	if len(j.Devices) > 0 {
		return fleetwalk.Baseline{}, nil
	}
	ctx, walk, err := s.walk(ctx, j.by, j.Org, j.NewJob)
	if err != nil {
		return fleetwalk.Baseline{}, err
	}
	return walk.Begin(ctx, j.Total)
}

// A batch is the next devices of a job, without those that were created after it: nobody has counted or confirmed those.
type batch struct {
	devices  []records.DeviceName
	refused  []Failure // the newer devices that the job names
	newer    int64     // the number of newer devices that its filter finds
	position string    // as next returns it
}

func (s *Service) nextBatch(ctx context.Context, j Job) (batch, error) {
	names, position, err := s.next(ctx, j)
	if err != nil {
		return batch{}, err
	}
	newer, err := s.createdAfter(ctx, j, names)
	if err != nil {
		return batch{}, err
	}
	b := batch{position: position}
	b.devices = slices.DeleteFunc(slices.Clone(names), func(d records.DeviceName) bool { return slices.Contains(newer, d) })
	if len(j.Devices) == 0 || len(newer) == 0 {
		b.newer = int64(len(newer))
		return b, nil
	}
	b.refused, err = s.refuseNewer(ctx, j, newer)
	return b, err
}

// storeNewer stores how many newer devices j has left out.
func storeNewer(ctx context.Context, tx *store.Tx, j Job) error {
	if j.newer == 0 {
		return nil
	}
	filter, err := json.Marshal(storedFilter{Filter: j.Filter, BySelector: j.bySelector, Baseline: j.baseline, Newer: j.newer})
	if err != nil {
		return errs.While("encode filter", err)
	}
	const q = `UPDATE device_job SET filter = $3 WHERE org = $1 AND id = $2`
	err = sealed.Exec(ctx, tx, q, j.Org, j.ID, sealed.JobFilter.Arg(string(filter), j.Org, j.ID))
	return errs.While("count newer devices", err)
}

// createdAfter returns those of the named devices that are newer than j.
func (s *Service) createdAfter(ctx context.Context, j Job, names []records.DeviceName) (newer []records.DeviceName, _ error) {
	ctx = store.ForOrg(ctx, string(j.Org))
	fields := func(d *records.DeviceName) []any { return []any{&d.Type, &d.ID} }
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{j.Org, j.Created.UnixMicro()}}
		query := `SELECT d.type, d.id` + records.FromDevices + `AND d.created_at > $2 AND (d.type, d.id) IN ` + records.NameList(&q, some)
		found, err := store.Collect(ctx, s.DB, fields, query, q.Args...)
		if err != nil {
			return nil, errs.While("find devices that are newer than a job", err)
		}
		newer = append(newer, found...)
	}
	return newer, nil
}

// refuseNewer returns a failure for each device. It does not reveal that a device exists outside the groups of the job's creator.
func (s *Service) refuseNewer(ctx context.Context, j Job, newer []records.DeviceName) (failures []Failure, _ error) {
	ctx, reach, err := s.Devices.Reach(ctx, j.by, j.Org, j.Action.needs(), rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	for _, d := range newer {
		err := s.DB.View(ctx, func(tx *store.Tx) error {
			_, err := reach.Device(ctx, tx, d.Type, d.ID)
			return err
		})
		switch {
		case err == nil:
			failures = append(failures, Failure{d, "it was created after the job began, so the job leaves it alone"})
		case temporary(err):
			return nil, err
		default:
			failures = append(failures, Failure{d, errs.Message(err)})
		}
	}
	return failures, nil
}

// next returns the next devices of j, and its position after them, which is "" after the last ones.
// It refuses a job whose creator has lost the permission for it, or a group of its devices.
func (s *Service) next(ctx context.Context, j Job) ([]records.DeviceName, string, error) {
	if err := s.Access.May(ctx, j.by, j.Org, j.Action.needs(), rbac.SomeDevices); err != nil {
		return nil, "", err
	}
	if !j.bySelector {
		names, next, err := s.nextFound(ctx, j)
		if lost := s.checkBaseline(ctx, j); lost != nil { // this also explains why a group is not found
			return nil, "", lost
		}
		return names, next, err
	}
	ctx, walk, err := s.walk(ctx, j.by, j.Org, j.NewJob)
	if err != nil {
		return nil, "", err
	}
	walk.Baseline = j.baseline
	batch, err := walk.Next(ctx, records.SplitName(j.position))
	if err != nil || batch.Done {
		return batch.Devices, "", err
	}
	return batch.Devices, batch.Cursor.String(), nil
}

// checkBaseline checks a job whose filter needs Find, because a selector cannot express it.
func (s *Service) checkBaseline(ctx context.Context, j Job) error {
	if len(j.Devices) > 0 {
		return nil
	}
	ctx, reach, err := s.Devices.Reach(ctx, j.by, j.Org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return err
	}
	return j.baseline.Check(ctx, s.DB, reach)
}
