package applications_test

import (
	"errors"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
)

// A monitor reads the numbers also when the disk is full, until it is deleted.
func TestMonitorFullDisk(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	_, token, err := w.Applications.CreateMonitor(ctx, w.Admin, "prometheus")
	iamtest.Check(t, err)
	w.DB.FailCommits(errors.New("the disk is full"))
	iamtest.Check(t, w.Applications.CheckMonitor(ctx, token))
	w.DB.FailCommits(nil)
	iamtest.Check(t, w.Applications.CheckMonitor(ctx, token))
	all, err := w.Applications.Monitors(ctx, w.Admin)
	iamtest.Check(t, err)
	if len(all) != 1 || all[0].Used.IsZero() {
		t.Errorf("%+v", all)
	}
	iamtest.Check(t, w.Applications.DeleteMonitor(ctx, w.Admin, "prometheus"))
	iamtest.WantCode(t, w.Applications.CheckMonitor(ctx, token), errs.Unauthenticated)
}
