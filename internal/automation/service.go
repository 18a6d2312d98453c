package automation

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// outage is what callers see when the store fails.
const outage errs.Outage = "automations are unavailable; try again"

// maxIdle bounds a wait, since timers notice neither a change of the clock nor a suspended computer.
const maxIdle = 30 * time.Second

// systemActor is recorded for the actions that no owner performs.
var systemActor = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "automation"}}

// Config names what a Service is built on.
type Config struct {
	DB         store.DB
	Access     access.Checker
	Devices    *devices.Service
	Commands   *command.Service
	Desired    *desired.Service
	Dashboards *dashboard.Service
	Alarms     *alarm.Service
	Alerts     *alert.Service
	Log        *slog.Logger
	// Restored returns when an organisation was last restored or promoted, or the zero time. It may be nil.
	Restored func(auth.OrgID) time.Time
	Now      func() time.Time
}

// A Service keeps and runs the automations of all organisations. It is safe for concurrent use.
type Service struct {
	cfg    Config
	batch  int // how many devices or alarms one transaction deals with
	manual ratelimit.Limiter[string]

	triggered, finished background.Signal
}

// New returns a Service. Call it before alarms are judged and alerts are sent.
func New(c Config) *Service {
	if c.Restored == nil {
		c.Restored = func(auth.OrgID) time.Time { return time.Time{} }
	}
	s := &Service{cfg: c, batch: 500, triggered: background.NewSignal(), finished: background.NewSignal()}
	if c.Alarms != nil {
		c.Alarms.OnTransition, c.Alarms.OnDelete = s.noteTransitions, s.noteDeletedRule
	}
	if c.Alerts != nil {
		c.Alerts.WriteReport = s.writeReport
	}
	c.Devices.OnSetAside(forgetAlarms)
	c.Devices.AddGroupUse(devices.GroupUse{Query: `SELECT '' FROM automation WHERE org = $1 AND group_id = $2`})
	return s
}

// Run executes the runs that are due, until ctx ends. In a cluster, only the leader calls it.
func (s *Service) Run(ctx context.Context) {
	retry := sleep.Backoff{Min: time.Second, Max: 10 * time.Second}
	var running sync.WaitGroup
	for _, job := range []background.Job{
		{Do: s.work, AtStart: true, Wake: s.triggered, Next: s.until(ctx, nextTime, nextAlarm), Retry: retry,
			Failure: "cannot run automations; trying again"},
		{Do: s.checkOutcomes, Wake: s.finished, Next: s.until(ctx, nextCheck), Retry: retry,
			Rest:    func(last background.Result) time.Duration { return 4 * last.Took }, // runs come first
			Failure: "cannot follow the runs of automations; trying again"},
		{Do: s.sweep, Every: time.Minute, Failure: "cannot check the owners of automations; trying again"},
	} {
		running.Go(func() { background.Run(ctx, s.cfg.Log, job) })
	}
	running.Wait()
}

// notRestoring leaves out the rows that a restore is replacing.
const notRestoring = ` org NOT IN (` + records.RestoringOrgs + `) `

// until returns a Job.Next that waits for the earliest time that one of some queries selects.
func (s *Service) until(ctx context.Context, queries ...string) func(background.Result) time.Duration {
	return func(background.Result) time.Duration {
		wait := maxIdle
		for _, q := range queries {
			due, err := store.Column[int64](store.ForAll(ctx), s.cfg.DB, q)
			if err != nil {
				return time.Second // the job gets the same error, and logs it
			}
			if len(due) > 0 {
				wait = min(wait, time.UnixMicro(due[0]).Sub(s.now()))
			}
		}
		return wait
	}
}

// work is one round, in which each organisation gets a turn. One that fails does not hold up the others.
func (s *Service) work(ctx context.Context) error {
	alarms := s.takeAlarms(ctx)
	timers := s.startDue(ctx)
	queues := s.advanceQueues(ctx)
	return errors.Join(alarms, timers, queues)
}

// now returns the time as precisely as it is stored.
func (s *Service) now() time.Time { return s.cfg.Now().UTC().Truncate(time.Microsecond) }

// isRefusal reports whether err is final, rather than a temporary failure that is worth a retry.
func isRefusal(err error) bool {
	code := errs.CodeOf(err)
	return err != nil && code != errs.Internal && code != errs.Unavailable && !errors.Is(err, records.ErrRestoring)
}

// alert returns an alert that notifies the owner of x, if that is a person. Alerts with the same rule and subject are merged,
// and then only the first is sent. So the automations of two owners must not share a subject.
func (x *record) alert(rule, subject, summary string) alert.Alert {
	a := alert.Alert{Org: x.org, Rule: rule, Subject: subject, Summary: summary}
	if x.owner.Principal.Kind == auth.Person {
		a.Responsible = x.owner.Principal.ID
	}
	return a
}

// raise stores an alert about an automation. An account's personal automations share one, so that a customer cannot flood the list.
func (s *Service) raise(ctx context.Context, tx *store.Tx, x *record, rule, news string) error {
	subject := "automation:" + x.Name
	switch {
	case x.isPersonal():
		subject = x.ownerName()
	case x.TakenOver:
		subject += " of " + x.ownerName()
	}
	summary := "The automation " + safetext.Quote(x.Name) + " " + news + "."
	return s.cfg.Alerts.RaiseIn(ctx, tx, x.alert(rule, subject, summary))
}
