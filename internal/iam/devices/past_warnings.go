package devices

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file warns of changes that give others access to a device's history, or that remove the history from finished totals.

const handoverAdvice = "for a change of customer, use keepmq device handover, or Hand over in the console"

// HasReadings reports whether the history has readings of a TYPE:ID or, with "", of anything.
type HasReadings func(ctx context.Context, org auth.OrgID, source string) bool

// SetHasReadings tells the Service of the history. Call it before the Service is used.
func (r *Service) SetHasReadings(fn HasReadings) { r.hasReadings = fn }

type noPastWarningsKey struct{}

// withoutPastWarnings returns a context for moves whose effect on the history is reported in another way.
func withoutPastWarnings(ctx context.Context) context.Context {
	return context.WithValue(ctx, noPastWarningsKey{}, true)
}

// anyHasReadings checks the example devices. For the other devices, it is enough that the organisation has any readings.
func (r *Service) anyHasReadings(ctx context.Context, org auth.OrgID, s Sample) bool {
	if r.hasReadings == nil || !warning.IsCollected(ctx) {
		return false
	}
	if s.Count > int64(len(s.Examples)) {
		return r.hasReadings(ctx, org, "")
	}
	return slices.ContainsFunc(s.Examples, func(source string) bool { return r.hasReadings(ctx, org, source) })
}

func (s Sample) nameOrCount() string {
	if s.Count == 1 && len(s.Examples) == 1 {
		return s.Examples[0]
	}
	return fmt.Sprintf("%d devices", s.Count)
}

// WarnOfJoining warns that a group also gets the history of the devices that join it, if they have any.
func (r *Service) WarnOfJoining(ctx context.Context, org auth.OrgID, group string, s Sample) {
	if r.anyHasReadings(ctx, org, s) {
		const format = "the accounts, links and totals of group %s also get the past readings of %s; %s"
		warning.From(ctx).Add(fmt.Sprintf(format, group, s.nameOrCount(), handoverAdvice))
	}
}

func (r *Service) warnOfLeaving(ctx context.Context, org auth.OrgID, group string, s Sample) {
	if r.anyHasReadings(ctx, org, s) {
		const format = "the finished totals of group %s lose the past readings of %s; %s"
		warning.From(ctx).Add(fmt.Sprintf(format, group, s.nameOrCount(), handoverAdvice))
	}
}

// WarnOfDeletion warns that totals lose the history of the deleted devices, if they have any.
func (r *Service) WarnOfDeletion(ctx context.Context, org auth.OrgID, s Sample) {
	if r.anyHasReadings(ctx, org, s) {
		const format = "finished totals of types and groups lose the past readings of %s; to keep those, disable a device instead. " +
			"Unless it is erased, keepmq device create --keep-history brings it back; %s"
		warning.From(ctx).Add(fmt.Sprintf(format, s.nameOrCount(), handoverAdvice))
	}
}

// warnOfMovedPast warns of a move once tx has ended.
func (r *Service) warnOfMovedPast(ctx context.Context, tx *store.Tx, org auth.OrgID, group string, in, out []records.DeviceName) {
	if ctx.Value(noPastWarningsKey{}) != nil || !warning.IsCollected(ctx) {
		return
	}
	var joining, leaving Sample
	joining.Add(in)
	leaving.Add(out)
	whenDone(tx, func() {
		r.WarnOfJoining(ctx, org, group, joining)
		r.warnOfLeaving(ctx, org, group, leaving)
	})
}

// whenDone calls fn after the commit of tx, or after a dry run of it.
func whenDone(tx *store.Tx, fn func()) {
	if tx.IsDryRun() {
		tx.OnUndo(fn)
		return
	}
	tx.OnCommit(fn)
}
