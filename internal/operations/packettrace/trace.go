// Package packettrace shows people what passes between chosen clients and the broker:
// every packet, and every decision with its reason.
//
// A trace is for one organisation, has an end, and lives in memory only. It promises
// that whoever reads it may do so at that moment, that it costs clients nothing that
// it is not about, that no password and no other proof of identity is in it, and that
// its start, its end and who read it are on the audit record. It keeps the latest
// MaxEvents events; those before them are gone.
package packettrace

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The bounds of traces.
const (
	MaxMinutes = 30
	MaxEvents  = 5000
	maxBytes   = 8 << 20 // of the events of one trace, about
	maxPerOrg  = 5       // that run
	maxAll     = 100     // that run, or can still be read
	keptFor    = 10 * time.Minute
)

// A Config is what a Service works with. All fields are required except Now.
type Config struct {
	DB         store.DB
	Devices    *devices.Service
	RefusalLog *refusal.Log // decides who may see what, and knows why somebody was refused
	Log        *slog.Logger
	Now        func() time.Time // nil: time.Now
	// Observe has w see what passes, until stop is called.
	Observe func(w Watch) (stop func())
}

// A Service runs traces. Its methods may be called from any goroutine.
type Service struct {
	Config
	wake background.Signal // there is another end to wait for

	mu     sync.Mutex // guards traces, and the fields of them that say so
	traces map[string]*running
}

// New returns a Service without traces.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	return &Service{Config: c, wake: background.NewSignal(), traces: map[string]*running{}}
}

// A Trace is what is looked at, until when, and by whom it was started.
type Trace struct {
	ID  string
	Org auth.OrgID
	Choice
	By      string // as kind:org:id
	Started time.Time
	Ends    time.Time // it has ended if that is over
}

// A running trace is one that runs, or has ended and can still be read.
type running struct {
	Trace
	events *events
	stop   func() // guarded by Service.mu; nil: it has ended, or has not begun
	begun  bool   // guarded by Service.mu
}

// Start starts a trace of what c chooses. With payloads it takes a permission more.
func (s *Service) Start(ctx context.Context, a iam.Actor, org auth.OrgID, c Choice) (Trace, error) {
	ctx, err := s.may(ctx, a, org, c.Payloads)
	if err != nil {
		return Trace{}, err
	}
	chosen, err := c.parse(org)
	if err != nil {
		return Trace{}, err
	}
	now := s.Now()
	t := &running{Trace: Trace{ID: strings.ToLower(rand.Text()[:12]), Org: org, Choice: c, By: a.Principal.String(), Started: now,
		Ends: now.Add(time.Duration(c.Minutes) * time.Minute)}}
	t.events = newEvents(s.Now, t.Ends)
	if err := s.reserve(t); err != nil {
		return Trace{}, err
	}
	if err := s.record(ctx, a, &t.Trace, "trace.start", c.detail()); err != nil {
		s.forget(t.ID)
		return Trace{}, err
	}
	stop := s.Observe(Watch{Org: org, Choice: chosen.encoded, Picks: chosen.picks, Claims: s.claims(org, chosen), Saw: func(x *Sight) {
		if e, ok := chosen.event(x); ok {
			s.explain(org, &e)
			t.events.add(e)
		}
	}})
	s.mu.Lock()
	t.stop, t.begun = stop, true
	s.mu.Unlock()
	s.wake.Notify()
	return t.Trace, nil
}

// explain puts the whole reason of a refusal in the place of what the client was told.
func (s *Service) explain(org auth.OrgID, e *Event) {
	if !e.Refused || e.Reason == "" {
		return
	}
	if id := refusalIn(e.Reason); id != "" {
		if r, ok := s.RefusalLog.Find(string(org), id); ok {
			e.Reason = safetext.Ellipsis(r.Reason, maxText) + " (refusal " + id + ")"
		}
	}
}

// may checks that a may trace clients of org, and see payloads.
func (s *Service) may(ctx context.Context, a iam.Actor, org auth.OrgID, payloads bool) (context.Context, error) {
	of, _, err := s.Devices.Reach(ctx, a, org, rbac.Trace, rbac.WholeOrg)
	if err != nil || !payloads {
		return of, err
	}
	_, _, err = s.Devices.Reach(ctx, a, org, rbac.TracePayload, rbac.WholeOrg)
	return of, err
}

// reserve makes room for a trace, at the cost of one that has ended if need be.
func (s *Service) reserve(t *running) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := 0
	var oldest *running
	for _, o := range s.traces {
		switch {
		case o.ended():
			if oldest == nil || o.Ends.Before(oldest.Ends) {
				oldest = o
			}
		case o.Org == t.Org:
			run++
		}
	}
	if run >= maxPerOrg {
		return errs.E(errs.Exhausted, "this organisation already runs %d traces, the maximum; stop one first", run)
	}
	if len(s.traces) >= maxAll {
		if oldest == nil {
			return errs.E(errs.Exhausted, "the server already runs the maximum of %d traces; try again when one has ended", maxAll)
		}
		delete(s.traces, oldest.ID)
	}
	s.traces[t.ID] = t
	return nil
}

// ended reports whether t sees nothing any more. Service.mu is held.
func (t *running) ended() bool { return t.begun && t.stop == nil }

func (s *Service) forget(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.traces, id)
}

// record puts something about a trace on the audit record.
func (s *Service) record(ctx context.Context, a iam.Actor, t *Trace, action string, detail map[string]any) error {
	err := s.DB.Update(ctx, func(tx *store.Tx) error {
		return a.Record(ctx, tx, t.Org, action, t.ID, detail)
	})
	return errs.Outage("cannot start a trace, because the audit log is unavailable; try again").Wrap(err)
}

// List returns the traces of org that can be read, the latest first.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Trace, error) {
	if _, err := s.may(ctx, a, org, false); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []Trace
	for _, t := range s.traces {
		if t.Org == org && t.begun {
			all = append(all, t.Trace)
		}
	}
	slices.SortFunc(all, func(a, b Trace) int { return b.Started.Compare(a.Started) })
	return all, nil
}

// find returns a trace of org that can be read.
func (s *Service) find(org auth.OrgID, id string) (*running, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.traces[id]; t != nil && t.Org == org && t.begun {
		return t, nil
	}
	return nil, errs.E(errs.NotFound, "trace %q not found; a trace is kept for %d minutes after its end, and not over a restart", id[:min(len(id), 40)], int(keptFor.Minutes()))
}

// Stop ends a trace before its time. It can still be read.
func (s *Service) Stop(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	ctx, err := s.may(ctx, a, org, false)
	if err != nil {
		return err
	}
	t, err := s.find(org, id)
	if err != nil {
		return err
	}
	return s.end(ctx, a, t, s.Now())
}

// end ends t, once.
func (s *Service) end(ctx context.Context, a iam.Actor, t *running, at time.Time) error {
	s.mu.Lock()
	stop := t.stop
	t.stop = nil
	if stop != nil && at.Before(t.Ends) {
		t.Ends = at
	}
	s.mu.Unlock()
	if stop == nil {
		return nil
	}
	stop()
	seen := t.events.close()
	return s.record(ctx, a, &t.Trace, "trace.end", map[string]any{"events": seen})
}

// Run ends traces when their time is over, and all of them when ctx ends.
func (s *Service) Run(ctx context.Context) {
	var wait time.Duration
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) error {
			wait = s.tidy(ctx)
			return nil
		},
		AtStart: true,
		Next:    func(background.Result) time.Duration { return wait },
		Wake:    s.wake,
	})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	s.endAll(last, func(*running) bool { return true })
}

// tidy ends what is over and forgets what is old. It returns when to come again.
func (s *Service) tidy(ctx context.Context) time.Duration {
	now := s.Now()
	s.endAll(ctx, func(t *running) bool { return !now.Before(t.Ends) })
	s.mu.Lock()
	defer s.mu.Unlock()
	next := time.Hour
	for id, t := range s.traces {
		switch {
		case !t.begun:
		case !t.ended():
			next = min(next, t.Ends.Sub(now))
		case now.Sub(t.Ends) >= keptFor:
			delete(s.traces, id)
		default:
			next = min(next, keptFor-now.Sub(t.Ends))
		}
	}
	return max(next, time.Millisecond)
}

func (s *Service) endAll(ctx context.Context, over func(*running) bool) {
	s.mu.Lock()
	all := slices.DeleteFunc(slices.Collect(maps.Values(s.traces)), func(t *running) bool { return t.stop == nil || !over(t) })
	s.mu.Unlock()
	clock := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "trace"}}
	for _, t := range all {
		if err := s.end(store.ForOrg(ctx, string(t.Org)), clock, t, s.Now()); err != nil {
			s.Log.Error("the end of a trace is not in the audit log", "org", t.Org, "trace", t.ID, "err", err)
		}
	}
}

// detail says what was chosen, for the audit record.
func (c Choice) detail() map[string]any {
	d := map[string]any{"minutes": c.Minutes, "payloads": c.Payloads}
	for name, v := range map[string]string{"client": c.Client, "who": c.Who, "address": c.Address, "topic": c.Topic} {
		if v != "" {
			d[name] = v
		}
	}
	return d
}

// wrong is a mistake in a field of a Choice.
func wrong(field, format string, args ...any) error {
	return errs.E(errs.Invalid, "%s: %s", field, fmt.Sprintf(format, args...))
}
