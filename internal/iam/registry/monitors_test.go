package registry

import (
	"errors"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A monitor reads the numbers also when the disk is full, until it is deleted.
func TestMonitorFullDisk(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	_, token, err := w.Applications.CreateMonitor(ctx, w.admin, "prometheus")
	check(t, err)
	w.db.failCommits(errors.New("the disk is full"))
	check(t, w.Applications.CheckMonitor(ctx, token))
	w.db.failCommits(nil)
	check(t, w.Applications.CheckMonitor(ctx, token))
	all, err := w.Applications.Monitors(ctx, w.admin)
	check(t, err)
	if len(all) != 1 || all[0].Used.IsZero() {
		t.Errorf("%+v", all)
	}
	check(t, w.Applications.DeleteMonitor(ctx, w.admin, "prometheus"))
	wantCode(t, w.Applications.CheckMonitor(ctx, token), errs.Unauthenticated)
}
