package rollout

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var errNotAsked = errs.E(errs.NotFound, "this device was not asked to install that")

// A Result is a device's report on an update, which it names by Action or by Name and Version.
type Result struct {
	Device        auth.Principal
	Action        int64
	Name, Version string
	Failed        bool
	Reason        string
}

func (x Result) isAbout(a assignment) bool {
	if x.Action != 0 {
		return a.offered != "" && a.action == x.Action
	}
	return (a.Phase > 0 || a.goesBack()) && a.in.name == x.Name && alike(a.offered, x.Version)
}

// Report processes a result. A success counts only after a download. A success without a download is refused,
// except over hawkBit: SWUpdate repeats a refused report for ever, and does nothing else.
func (s *Service) Report(ctx context.Context, x Result) error {
	return s.ifNeeded(ctx, x.Device.Org, func(tx *store.Tx) (writer, error) {
		offered, err := selectAssignments(ctx, tx, x.Device, `t.offered <> ''`) // the rollout may have lost the device since
		if err != nil {
			return nil, err
		}
		return s.edit(ctx, tx, offered, func(_ *store.Tx, all []assignment) error { return s.report(x, all) })
	})
}

func (s *Service) report(x Result, all stack) error {
	i := all.newest(func(a *assignment) bool { return a.pending && !a.superseded && x.isAbout(*a) })
	if i == none {
		i = all.newest(func(a *assignment) bool { return x.isAbout(*a) })
	}
	if i == none && x.Action > 0 && all.newest(func(a *assignment) bool { return a.action >= x.Action }) != none { // an action that has ended
		return nil
	}
	if i == none {
		return errNotAsked
	}
	a := &all[i]
	if x.Action == 0 && !x.Failed && a.fetched == 0 && !sameVersion(a.Runs, a.offered) {
		return errs.E(errs.Conflict, "this device has not downloaded %s@%s; if it runs that version, ask for updates with ?version=%[2]s", a.in.name, a.offered)
	}
	s.takeResult(a.in, &a.Target, x, s.Now())
	return nil
}

// Logged records an error from a progress report. The first error of an action is kept,
// because SWUpdate's final report names only its consequences.
func (s *Service) Logged(ctx context.Context, device auth.Principal, action int64, line string) error {
	return s.change(ctx, device, func(_ *store.Tx, all []assignment) error {
		for i := range all {
			if all[i].action == action && all[i].pending && all[i].logged == "" {
				all[i].logged = safetext.Printable(line, 200)
			}
		}
		return nil
	})
}

// Cancelled processes a device's answer to the cancellation of an action. Whatever the answer is,
// the action ends: the device never had the file.
func (s *Service) Cancelled(ctx context.Context, device auth.Principal, action int64) error {
	return s.change(ctx, device, func(tx *store.Tx, all []assignment) error {
		last, err := lastAction(ctx, tx, device)
		if err != nil {
			return err
		}
		if action > last {
			return errNotAsked
		}
		for i := range all {
			if all[i].action == action && all[i].isCancelledAction() {
				all[i].pending = false
			}
		}
		return nil
	})
}
