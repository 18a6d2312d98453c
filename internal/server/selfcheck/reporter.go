package selfcheck

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

const (
	reportEvery = time.Second
	// An organisation's events have stalled if their progress is the same at stalledAfter looks in a row.
	// Counting looks rather than time keeps a machine that was suspended from seeing a stall.
	lookEvery    = 10 * time.Second
	stalledAfter = 3
	// briefOutage is the longest outage of which the organisations are not told. Their devices send again.
	briefOutage = 30 * time.Second
	// noticedWithin is how much sooner than the probe a store may find its disk full.
	noticedWithin = 3 * probeEvery
)

// A Process is the trouble of one process of the installation.
type Process struct {
	Name    string // as in "node 2"; empty if there is only one
	Trouble []health.Report
}

// Progress is how far the events of an organisation are recorded and, if it has alarm rules, judged.
type Progress struct {
	Through  time.Time
	HasRules bool
}

// A ReporterConfig is what a Reporter works with. All fields are required.
type ReporterConfig struct {
	Monitor *Monitor
	Alerts  *alert.Service
	Log     *slog.Logger
	// Processes returns all processes, this one included. It must not wait for any.
	Processes func() []Process
	// Progress returns that of each organisation whose events are recorded. It also has idle ones move on for the next call.
	Progress func() map[auth.OrgID]Progress
}

// A Reporter tells the administrators of the installation's trouble, and each organisation of what that means for it.
// One runs in an installation, beside its database.
type Reporter struct {
	cfg   ReporterConfig
	looks map[auth.OrgID]look // only lookAtProgress uses it
	full  period              // only current uses it

	mu      sync.Mutex // guards the fields below
	refused map[auth.OrgID]refusals
	paused  map[auth.OrgID]time.Time // since when the alarms of an organisation have not been judged
	past    []alert.Trouble          // that is yet to be given to the alerts
}

// A look is the progress of an organisation, and how long it has been the same.
type look struct {
	through   time.Time
	moved     time.Time
	unchanged int
}

// refusals are the first and the latest of an organisation's messages that a full disk has refused.
type refusals struct{ first, latest time.Time }

// NewReporter returns a Reporter that tells nobody until Run is called.
func NewReporter(c ReporterConfig) *Reporter {
	return &Reporter{cfg: c, refused: map[auth.OrgID]refusals{}}
}

// NoteRefused notes that a full disk has refused a message of an organisation. It does not wait.
func (r *Reporter) NoteRefused(org auth.OrgID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.refused[org]
	x.latest = time.Now()
	if x.first.IsZero() {
		x.first = x.latest
	}
	r.refused[org] = x
}

// Healthy reports whether no part of any process has failed, also shortly before a restart.
func (r *Reporter) Healthy() bool {
	unwell := func(x health.Report) bool { return x.State == health.Failed || x.Kind == health.Restart }
	for _, p := range r.cfg.Processes() {
		if slices.ContainsFunc(p.Trouble, unwell) {
			return false
		}
	}
	return r.cfg.Monitor.Ready() == nil
}

// Run keeps the alerts in line with the health until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	var looking sync.WaitGroup
	defer r.cfg.Monitor.Remove(PartEvents)
	defer looking.Wait()
	looking.Go(func() { background.Every(ctx, lookEvery, r.lookAtProgress) })
	alerts := r.cfg.Alerts.NewTroubleSync()
	update := func(ctx context.Context) error { return alerts.Update(ctx, append(r.current(), r.takePast()...)) }
	background.Run(ctx, r.cfg.Log, background.Job{
		Do: update, AtStart: true, Every: reportEvery, Failure: "cannot store the alerts about the server's health; retrying", Warn: true,
	})
}

// PartEvents is the part that has failed while the events of any organisation are not being recorded or judged.
const PartEvents = "recording and alarms"

func (r *Reporter) lookAtProgress() {
	all := r.cfg.Progress()
	if r.looks == nil {
		r.noteOutage(all)
	}
	looks := map[auth.OrgID]look{}
	paused := map[auth.OrgID]time.Time{}
	var stalled []string
	for org, p := range all {
		l, known := r.looks[org]
		l.unchanged++
		if !known || !l.through.Equal(p.Through) {
			l = look{through: p.Through, moved: time.Now()}
		}
		looks[org] = l
		if l.unchanged < stalledAfter {
			continue
		}
		stalled = append(stalled, string(org))
		if p.HasRules {
			paused[org] = l.moved.Add(-lookEvery) // it last moved between the two looks
		}
	}
	r.looks = looks
	r.cfg.Monitor.Set(PartEvents, eventsStatus(stalled))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.paused = paused
}

func eventsStatus(stalled []string) health.Status {
	if len(stalled) == 0 {
		return health.Status{Kind: health.Work, State: health.Working}
	}
	slices.Sort(stalled)
	return health.Status{
		Kind:   health.Work,
		State:  health.Failed,
		Reason: "events are not being recorded, or alarms are not being judged",
		Cause:  fmt.Sprintf("organisations without progress: %d, such as %s", len(stalled), stalled[0]),
		Remedy: "check the disk and the database; the server's log has the errors",
	}
}

// noteOutage tells the organisations with alarm rules of a long time between a failure and the restart.
func (r *Reporter) noteOutage(all map[auth.OrgID]Progress) {
	outage := r.cfg.Monitor.PreviousOutage()
	if outage.To.Sub(outage.From) <= briefOutage || time.Since(outage.To) > time.Hour {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for org, p := range all {
		if p.HasRules {
			t := alarmsPaused(org, outage.From)
			t.Ended = outage.To
			r.past = append(r.past, t)
		}
	}
}

func (r *Reporter) takePast() []alert.Trouble {
	r.mu.Lock()
	defer r.mu.Unlock()
	past := r.past
	r.past = nil
	return past
}

// current returns all that somebody should know now.
func (r *Reporter) current() []alert.Trouble {
	processes := r.cfg.Processes()
	diskFull := r.full.extend(processes)
	all := forAdministrators(processes, r.full)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !diskFull {
		maps.DeleteFunc(r.refused, func(_ auth.OrgID, x refusals) bool { return time.Since(x.latest) > noticedWithin })
	}
	for org, x := range r.refused {
		all = append(all, messagesRefused(org, x.first))
	}
	for org, since := range r.paused {
		all = append(all, alarmsPaused(org, since))
	}
	return all
}

// Concerning returns what the members of an organisation should know now, in sentences.
func (r *Reporter) Concerning(org auth.OrgID) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	if x, refused := r.refused[org]; refused {
		all = append(all, messagesRefused(org, x.first).Summary)
	}
	if since, paused := r.paused[org]; paused {
		all = append(all, alarmsPaused(org, since).Summary)
	}
	return all
}

// Sentences returns the trouble as administrators read it, with causes and remedies. It leaves out what suffers from a full disk.
func (p Process) Sentences() []string {
	var full period
	full.extend([]Process{p})
	var all []string
	for _, r := range p.Trouble {
		if full.explains(r) {
			continue
		}
		text := r.Describe() + ". " + capitalise(r.Remedy) + "."
		if p.Name != "" {
			text = p.Name + ": " + text
		}
		all = append(all, capitalise(text))
	}
	return all
}

func capitalise(text string) string {
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + text[1:]
}
