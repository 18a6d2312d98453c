package bulk

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A storedFilter is the column filter of a job.
type storedFilter struct {
	Filter
	// BySelector says that the job's position is that of a selector. Otherwise it is one of Find.
	BySelector bool             `json:",omitempty"`
	Baseline   devices.Baseline `json:",omitzero"`
}

// fitsSelector reports whether a selector alone chooses the devices of n.
func (n NewJob) fitsSelector() bool {
	return len(n.Devices) == 0 && n.Filter == Filter{Type: n.Filter.Type, Group: n.Filter.Group, Where: n.Filter.Where}
}

// selection returns the devices with n's type, group and condition that a may see, and the context to read them in.
func (s *Service) selection(ctx context.Context, a iam.Actor, org auth.OrgID, n NewJob) (context.Context, devices.Selection, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return ctx, devices.Selection{}, err
	}
	selection, err := store.Read(ctx, s.DB, func(tx *store.Tx) (devices.Selection, error) {
		return reach.Select(ctx, tx, selector.Selector{Type: n.Filter.Type, Group: n.Filter.Group, Where: n.Filter.Where})
	})
	return ctx, selection, outage.Wrap(err)
}

// next returns the devices to which j comes now, and its position behind them; "": these are the last.
// It refuses a job whose maker has lost the right to it, or a group of its devices.
func (s *Service) next(ctx context.Context, j Job) ([]records.DeviceName, string, error) {
	if err := s.Access.May(ctx, j.by, j.Org, j.Action.needs(), rbac.SomeDevices); err != nil {
		return nil, "", err
	}
	names, next, err := s.nextBatch(ctx, j)
	if lost := s.checkBaseline(ctx, j); lost != nil { // it also explains a group that is not found
		return nil, "", lost
	}
	return names, next, err
}

// baselineOf returns that of a new job. Named devices need none, because each one that is lost is a failure.
func (s *Service) baselineOf(ctx context.Context, j Job) (devices.Baseline, error) {
	if len(j.Devices) > 0 {
		return devices.Baseline{}, nil
	}
	ctx, reach, err := s.Devices.Reach(ctx, j.by, j.Org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return devices.Baseline{}, err
	}
	return reach.Baseline(ctx, s.DB, j.Filter.Group, j.Total)
}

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

func (s *Service) nextBatch(ctx context.Context, j Job) ([]records.DeviceName, string, error) {
	if !j.bySelector {
		return s.nextFound(ctx, j)
	}
	ctx, selection, err := s.selection(ctx, j.by, j.Org, j.NewJob)
	if err != nil {
		return nil, "", err
	}
	typ, id, _ := strings.Cut(j.position, ":")
	batch, err := selection.Next(ctx, s.DB, records.DeviceName{Type: typ, ID: id}, j.Action.batchSize())
	if err != nil || batch.Done {
		return batch.Devices, "", err
	}
	return batch.Devices, batch.Cursor.Type + ":" + batch.Cursor.ID, nil
}
