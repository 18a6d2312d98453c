package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/artifact"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

const (
	maxFetches = 5 // by a device that keeps booting its old version
	// Actions are numbered by the seconds since actionEpoch, because SWUpdate keeps them in 32 bits.
	actionEpoch = 1_700_000_000
)

// An assignment is a device's part in its latest rollout of one artifact name.
type assignment struct {
	Target
	in Rollout
}

func assignments(ctx context.Context, tx *store.Tx, device auth.Principal) ([]assignment, error) {
	typ, id := device.TypeAndID()
	all, err := store.Collect(ctx, tx, func(a *assignment) []any { return append(a.fields(), a.in.fields()...) },
		`SELECT `+targetColumns+`, `+rolloutColumns+` FROM rollout_device t JOIN rollout r ON r.org = t.org AND r.id = t.rollout
		WHERE t.org = $1 AND t.type = $2 AND t.device = $3 AND t.superseded = FALSE ORDER BY r.created_at`, device.Org, typ, id)
	for i := range all {
		err = cmp.Or(err, all[i].in.decode())
	}
	return all, err
}

// Identify returns the principal that the device or gateway TYPE:ID would have.
func (s *Service) Identify(ctx context.Context, org auth.OrgID, name string) (auth.Principal, error) {
	p := auth.Principal{Org: org, Kind: auth.Device, ID: name}
	typ, id := p.TypeAndID()
	if auth.CheckName("", typ) != nil || auth.CheckName("", id) != nil {
		return p, errs.E(errs.Unauthenticated, "a device is named TYPE:ID, as in sensor:hall-1")
	}
	err := s.view(ctx, org, func(tx *store.Tx) error {
		class, err := store.Column[string](ctx, tx, `SELECT class FROM device WHERE org = $1 AND type = $2 AND id = $3`, org, typ, id)
		if cmp.Or(class...) == registry.ClassGateway {
			p.Kind = auth.Gateway
		}
		return err
	})
	return p, err
}

// A Poll is an authenticated device that asks for updates.
type Poll struct {
	Device  auth.Principal
	Via     string
	Name    string // of the artifact; "": any
	Running string // its version on the device; "": unknown
	Peek    bool   // start nothing
}

// An Offer is what a device is to install.
type Offer struct {
	artifact.Artifact
	Action int64 // numbers the attempt; 0: there is nothing to do
	New    bool  // this poll started the attempt
	Soon   bool  // an open rollout includes the device, which should ask more often
}

// Next returns what a device is to install, and gives it a slot if its turn has come.
func (s *Service) Next(ctx context.Context, p Poll) (o Offer, err error) {
	err = s.ifNeeded(ctx, p.Device.Org, func(tx *store.Tx) (write writer, err error) {
		all, err := assignments(ctx, tx, p.Device)
		if err != nil {
			return nil, err
		}
		o = Offer{}
		before := slices.Clone(all)
		for i := range all {
			a := &all[i]
			if cmp.Or(p.Name, a.in.name) != a.in.name || cmp.Or(a.in.Plan.Via, p.Via) != p.Via {
				continue
			}
			a.hear(a.in, clip.Printable(p.Running, 64), s.Now())
			if err := s.offer(ctx, tx, p, a, all, &o); err != nil {
				return nil, err
			}
			if earlier := write; a.Target != before[i].Target {
				write = func() (err error) {
					if earlier != nil {
						err = earlier()
					}
					return cmp.Or(err, s.save(ctx, tx, a.in, before[i].Target, a.Target))
				}
			}
		}
		return write, nil
	})
	return o, err
}

// offer fills in o if a is under way or may start. A device does one update at a time.
func (s *Service) offer(ctx context.Context, tx *store.Tx, p Poll, a *assignment, all []assignment, o *Offer) error {
	queued := a.State == Waiting || a.State == ToRevert
	o.Soon = o.Soon || queued || a.busy() || a.State == Watching
	starts := queued && !p.Peek && a.in.slots > 0 && s.mayStart(a.in, a.Target) && !slices.ContainsFunc(all, assignment.busy)
	// After its reboot, SWUpdate must find the action again to report on it.
	confirms := p.Via == HawkBit && a.fetched > 0
	if !starts && (!a.busy() || a.Via != p.Via || withdrawn(a.in, a.Target) && !confirms) {
		return nil
	}
	x, err := artifact.Usable(ctx, tx, a.in.org, a.in.name, a.wanted(a.in))
	switch {
	case err != nil && errs.Message(err) == "":
		return err
	case err != nil && (starts || !confirms):
		return nil
	case starts:
		for _, other := range all {
			a.action = max(a.action, other.action)
		}
		a.action = max(a.action+1, s.Now().Unix()-actionEpoch)
		if err := s.admit(ctx, tx, a.in, &a.Target, p.Via, p.Running); err != nil {
			return err
		}
	}
	o.Artifact, o.Action, o.New = x, a.action, starts
	return nil
}

// mayStart applies the maintenance window, for which a broken device's way back does not wait.
func (s *Service) mayStart(r Rollout, t Target) bool {
	return !withdrawn(r, t) && !s.restored(r) && (r.terms.window.open(s.Now()) || t.goesBack() && t.Reason != "")
}

// admit starts a device, and settles what it would go back to: what it runs, unless that
// was rolled back itself; else its last good version; else the plan's fallback.
func (s *Service) admit(ctx context.Context, tx *store.Tx, r Rollout, t *Target, via, running string) error {
	if t.begin(r, via, s.Now()); t.goesBack() {
		return nil
	}
	if running = clip.Printable(running, 64); running != "" && running != artifact.Latest {
		last, err := store.Column[string](ctx, tx, `SELECT state FROM rollout WHERE org = $1 AND name = $2 AND version = $3 ORDER BY created_at DESC LIMIT 1`, r.org, r.name, running)
		if err != nil {
			return err
		}
		if t.Previous == "" || !(Rollout{State: cmp.Or(last...)}).goesBack() {
			t.Previous = running
		}
	}
	if t.Previous == r.version {
		t.Previous = ""
	}
	if r.Plan.Fallback == "" {
		return nil
	}
	_, err := artifact.Usable(ctx, tx, r.org, r.name, t.Previous)
	if errs.Message(err) != "" {
		t.Previous, err = r.Plan.Fallback, nil
	}
	return err
}

// hear takes in that a device is alive, and which version it runs.
func (t *Target) hear(r Rollout, running string, now time.Time) {
	switch {
	case running == "":
	case running == t.wanted(r):
		if t.unconfirmed() {
			t.succeed(r, now)
		}
	case t.State == Watching, t.State == Healthy && r.Open():
		t.installed = false
		t.fail("runs "+running+" again after the update", now)
	case t.busy() && t.fetched >= maxFetches:
		t.fail(fmt.Sprintf("downloaded the file %d times and still runs %s", t.fetched, running), now)
	}
	t.seen = t.seen || t.State == Watching && !now.Before(t.Changed.Add(r.terms.soak))
}

// unconfirmed reports whether a success would be news.
func (t Target) unconfirmed() bool { return t.installed == t.goesBack() }

// A Result is a device's report on an update, which it names by Action or by Name and Version.
type Result struct {
	Device        auth.Principal
	Action        int64
	Name, Version string
	Failed        bool
	Reason        string
}

// Report takes in a result. Repeating one changes nothing.
func (s *Service) Report(ctx context.Context, x Result) error {
	return s.ifNeeded(ctx, x.Device.Org, func(tx *store.Tx) (writer, error) {
		all, err := assignments(ctx, tx, x.Device)
		i := slices.IndexFunc(all, func(a assignment) bool {
			return a.Phase > 0 && (x.Action != 0 && a.action == x.Action || a.in.name == x.Name && a.wanted(a.in) == x.Version)
		})
		if err != nil || i < 0 {
			return nil, cmp.Or(err, errs.E(errs.NotFound, "this device was not asked to install that"))
		}
		r, t := all[i].in, all[i].Target
		switch {
		case x.Action != 0 && (t.State == ToRevert || t.State == Stuck): // the action is still the one that went forward
		case !x.Failed && t.unconfirmed():
			t.succeed(r, s.Now())
		case x.Failed && t.busy() && t.fetched == 0 && withdrawn(r, t):
			t.postpone(r, s.Now())
		case x.Failed && (t.busy() || t.State == Watching || t.State == Healthy):
			t.fail(cmp.Or(clip.Printable(x.Reason, 300), "reported a failure without a reason"), s.Now())
		}
		if t == all[i].Target {
			return nil, nil
		}
		return func() error { return s.save(ctx, tx, r, all[i].Target, t) }, nil
	})
}

func entitled(ctx context.Context, tx *store.Tx, device auth.Principal, name, version string) (assignment, error) {
	all, err := assignments(ctx, tx, device)
	for _, a := range all {
		if a.busy() && a.in.name == name && a.wanted(a.in) == version && !withdrawn(a.in, a.Target) {
			return a, err
		}
	}
	return assignment{}, cmp.Or(err, errs.E(errs.Denied, "no rollout offers this file to this device now"))
}

// MayDownload refuses all but the file that a device is to install now.
func (s *Service) MayDownload(ctx context.Context, device auth.Principal, name, version string) error {
	return s.view(ctx, device.Org, func(tx *store.Tx) error {
		_, err := entitled(ctx, tx, device, name, version)
		return err
	})
}

// Fetched notes that a device is about to have the whole file. From then on, a stopped
// rollout waits for its result.
func (s *Service) Fetched(ctx context.Context, tx *store.Tx, device auth.Principal, name, version string) error {
	a, err := entitled(ctx, tx, device, name, version)
	if err != nil {
		return err
	}
	t := a.Target
	if t.fetched++; t.fetched == 1 {
		t.Changed = s.Now()
	}
	return s.save(ctx, tx, a.in, a.Target, t)
}
