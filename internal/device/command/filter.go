package command

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Filter chooses commands. The zero Filter chooses all.
type Filter struct {
	Device    records.DeviceName
	Status    Status
	Broadcast string
}

// Statuses returns all statuses, in the order in which they are shown.
func Statuses() []Status {
	return []Status{Succeeded, Delivered, Sent, Running, Queued, Failed, Expired, Cancelled}
}

// statusNow is the SQL for anticipateEnd. Its arguments are waitingArgs.
const statusNow = `CASE WHEN NOT (status = 'queued' OR status = 'delivered' AND job_version > 0) THEN status
	WHEN created_at <= $3 OR ` + cancelledAt + ` > 0 AND (status = 'delivered' OR ` + cancelledAt + ` < expires_at) THEN 'cancelled'
	WHEN status = 'queued' AND expires_at <= $2 OR status = 'delivered' AND reply_due BETWEEN 1 AND $2 THEN 'expired'
	ELSE status END`

// narrow returns the condition for the status and the broadcast of a filter, and for the ids below before.
func (s *Service) narrow(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, before string) (where string, q iam.Statement, _ error) {
	where, q.Args = `org = $1`, []any{org}
	indexed := f.Status != "" && f.Status != Expired && f.Status != Cancelled // anticipateEnd can give these two before they are stored
	if f.Status != "" {
		if !slices.Contains(Statuses(), f.Status) {
			return "", q, errs.E(errs.Invalid, "status must be one of %v", Statuses())
		}
		q.Args = s.waitingArgs(org, string(f.Status))
		where += ` AND ` + statusNow + ` = $4`
		if indexed {
			where += ` AND status = $4`
		}
	}
	if f.Broadcast != "" {
		b, err := s.Broadcast(ctx, a, org, f.Broadcast)
		if err != nil {
			return "", q, err
		}
		where += ` AND broadcast = ` + q.Arg(b.ID)
		if !indexed { // with two bounds, SQLite prefers the primary key
			where += ` AND id >= ` + q.Arg(b.firstID)
		}
		if before == "" {
			where += ` AND id <= ` + q.Arg(b.lastID)
		}
	}
	if before != "" {
		where += ` AND id < ` + q.Arg(before)
	}
	return where, q, nil
}
