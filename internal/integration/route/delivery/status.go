package delivery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a job. In all but Running its messages wait.
const (
	Connecting = "connecting"
	Running    = "running"
	Retrying   = "retrying" // the last attempt failed
	Paused     = "paused"
	Denied     = "denied" // its owner has lost the rights for it
)

// States lists them.
var States = []string{Connecting, Running, Retrying, Paused, Denied}

// health describes the results of a worker's last attempts.
type health struct {
	state    string
	err      string    // the last one; a success does not clear it
	detail   string    // the destination's own text about it
	failed   time.Time // when that was
	since    time.Time // of the first failure after the last success
	crowded  bool      // the destination had no connection left
	reported bool      // an alert was raised since then

	change   destination.Change // zero unless the last attempt has ended in one
	unstored []string           // see destination.Usage

	rejection    string    // the reason for the last one
	rejected     time.Time // when that was
	justRejected bool      // the last batch had one
}

// A denial is a refusal by Job.Prepare, as opposed to one by the destination.
type denial struct{ error }

func (d denial) Unwrap() error { return d.error }

func (w *worker) succeeded() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.refusals > 0 || w.listFull || len(w.stuck) > 0 {
		return // a connection alone does not end those
	}
	w.health.state, w.health.since, w.health.reported = Running, time.Time{}, false
}

// connected shows a job as running, but does not end a period of failures: reading may still fail.
func (w *worker) connected() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.health.state = Running
}

// noteProgress shows that a batch is committed.
func (w *worker) noteProgress(b *batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stuck = stuckAfter(w.stuck, b)
	if w.skip != nil && w.skip.advance(b) {
		w.skip = nil
	}
	h := &w.health
	h.justRejected = b.rejection != ""
	if h.justRejected {
		h.rejection = safetext.Printable(b.rejection, maxReason)
		h.rejected = time.Now().UTC()
	}
}

// failed notes an error. Only its public message is kept and logged: its cause may quote an address with a secret.
func (w *worker) failed(err error) {
	text := safetext.Printable(errs.Message(err), maxReason)
	if text == "" {
		text = "the connection failed"
	}
	state := Retrying
	if errors.As(err, new(denial)) {
		state = Denied
	}
	var change destination.Change
	if found, ok := errors.AsType[*destination.Change](err); ok {
		change = *found
		text = safetext.Printable(w.job.choices(found), maxChoices)
	}
	w.mu.Lock()
	before := w.health
	h := &w.health
	h.state, h.err, h.failed = state, text, time.Now().UTC()
	h.detail = ""
	h.crowded = errors.Is(err, destination.ErrNoConnections)
	if delay, ok := errors.AsType[*destination.Delay](err); ok {
		h.detail = safetext.Printable(delay.Detail, maxReason)
	}
	h.change = change
	h.reported = h.reported && before.state == state && slices.Equal(before.change.Parts, change.Parts)
	if h.since.IsZero() {
		h.since = h.failed
	}
	w.mu.Unlock()
	if before.since.IsZero() || before.err != text {
		w.log.Info("a route cannot deliver; its messages wait", "org", string(w.key.Org), "route", w.job.Name, "reason", text)
	}
}

// A Status says how a job is doing.
type Status struct {
	State     string
	Error     string    // the last one since the job was started or changed
	ErrorTime time.Time // when that was
	Failing   bool      // nothing has succeeded since then
	Rate      float64   // messages delivered per second, lately
	Counts

	// Detail is the destination's own text about Error. It may quote a payload, as Rejection may.
	Detail string
	// Rejection is the reason for the last rejection. It may quote a payload, so it is only for callers who may receive all messages.
	Rejection     string
	RejectionTime time.Time
	JustRejected  bool // the last batch had one

	// Changed has the destination.Change.Parts about which the job waits for its owner's decision. Error then has the choices.
	Changed []string
	// Essential says that it cannot go on without one of them.
	Essential bool
	// Unstored are the columns that its table lacks.
	Unstored []string

	// Tally is set if the destination is an httpsend.Sender.
	Tally *httpsend.Tally

	// These are complete only in the result of Runner.Status.
	Lag, LagBytes       int64 // of the messages that wait
	MaxLag, MaxLagBytes int64 // the limits of the backlog; 0: the engine's default
	DroppedFull, Failed int64 // dropped from a full backlog; now in the list of failed messages
}

// Dropped returns how many messages are lost for any reason.
func (s Status) Dropped() uint64 {
	return uint64(s.DroppedFull) + s.DroppedQoS0 + s.DroppedFailed + s.DroppedUnread + s.DroppedRewound + s.Expired
}

// A report says how one worker is doing. Its lag has only the messages in memory.
type report struct {
	Status Status
	Head   []string // see Runner.Head
}

func (w *worker) report(head int) report {
	buffered, bufferedBytes := w.consumer.Buffered()
	counts := w.currentCounts()
	w.mu.Lock()
	defer w.mu.Unlock()
	s := Status{State: w.health.state, Error: w.health.err, ErrorTime: w.health.failed, Rate: w.rate.perSecond(time.Now()), Counts: counts}
	s.Rejection, s.RejectionTime, s.JustRejected = w.health.rejection, w.health.rejected, w.health.justRejected
	s.Detail = w.health.detail
	s.Changed, s.Essential = w.health.change.Parts, w.health.change.Essential
	s.Unstored = w.health.unstored
	s.Failing = !w.health.since.IsZero()
	s.Lag, s.LagBytes = int64(buffered), int64(bufferedBytes)
	if sender, ok := w.reopened.(*httpsend.Sender); ok {
		s.Tally = new(sender.Tally())
	}
	if w.job.Paused {
		s.State = Paused
	}
	return report{s, w.stuck[:min(head, len(w.stuck))]}
}

// severity orders the states. A job has the most severe of its workers'.
func severity(state string) int {
	return slices.Index([]string{Running, Connecting, Retrying, Denied, Paused}, state)
}

// outranks reports whether the error of s is the one to show: the error with more to decide, or else the later one.
func (s Status) outranks(o Status) bool {
	if len(s.Changed) != len(o.Changed) {
		return len(s.Changed) > len(o.Changed)
	}
	return s.ErrorTime.After(o.ErrorTime)
}

// merge adds the status of another worker.
func (s *Status) merge(o Status) {
	worse := severity(o.State) > severity(s.State)
	if worse || o.State == s.State && o.outranks(*s) {
		s.State, s.Error, s.ErrorTime, s.Detail = o.State, o.Error, o.ErrorTime, o.Detail
		s.Changed, s.Essential = o.Changed, o.Essential
	}
	if len(o.Unstored) > len(s.Unstored) {
		s.Unstored = o.Unstored
	}
	if o.Tally != nil {
		s.Tally = cmp.Or(s.Tally, new(httpsend.Tally))
		s.Tally.Taken += o.Tally.Taken
		s.Tally.Refused += o.Tally.Refused
		s.Tally.Refusal = cmp.Or(o.Tally.Refusal, s.Tally.Refusal)
	}
	if o.RejectionTime.After(s.RejectionTime) {
		s.Rejection, s.RejectionTime, s.JustRejected = o.Rejection, o.RejectionTime, o.JustRejected
	}
	s.add(o.Counts)
	s.Failing = s.Failing || o.Failing
	s.Rate += o.Rate
	s.Lag += o.Lag
	s.LagBytes += o.LagBytes
}

// statusOf returns the status of all workers together. After an error it lacks the queued messages.
func (r *Runner) statusOf(ctx context.Context, g *group) (Status, error) {
	job, parts := g.current()
	// The queues come first, so that a message that has left them is in the counts.
	queued, dropped, err := measureQueue(ctx, r.cfg.Engine, g.key, job)
	s := Status{Lag: queued.Messages, LagBytes: queued.Bytes, DroppedFull: dropped, MaxLag: int64(job.Queue), MaxLagBytes: job.QueueBytes}
	for _, one := range inParallel(parts, func(p *part) report { return p.report(ctx, 0) }) {
		s.merge(one.Status)
	}
	return s, err
}

// Status returns how a job is doing. After an error, the fields that do not need the failed store are still set.
func (r *Runner) Status(ctx context.Context, key Key) (Status, error) {
	g := r.group(key)
	if g == nil {
		s := Status{State: Connecting}
		err := r.countFailed(ctx, key, &s)
		return s, err
	}
	s, err := r.statusOf(ctx, g)
	if err != nil {
		if s.State == Running { // it would look as if nothing waited
			s.State = Retrying
		}
		return s, backlogUnavailable(err)
	}
	err = r.countFailed(ctx, key, &s)
	return s, err
}

func (r *Runner) countFailed(ctx context.Context, key Key, s *Status) error {
	ctx = key.context(ctx)
	err := store.Row(ctx, r.cfg.DB,
		`SELECT COUNT(*) FROM route_failure WHERE org = $1 AND route = $2`, key.Org, key.ID).Scan(&s.Failed)
	return outage.Wrap(err)
}

// Jobs returns the jobs of an organisation by their IDs.
func (r *Runner) Jobs(org auth.OrgID) map[string]*Job {
	all := map[string]*Job{}
	for _, g := range r.all() {
		if g.key.Org == org {
			all[g.key.ID], _ = g.current()
		}
	}
	return all
}

// Totals are the numbers of all jobs together.
type Totals struct {
	Counts           // since the process started
	States           map[string]int
	Lag, DroppedFull int64
}

// Totals returns the numbers for the server's metrics. A backlog that cannot be measured now counts as empty.
func (r *Runner) Totals(ctx context.Context) Totals {
	t := Totals{States: map[string]int{}}
	for _, g := range r.all() {
		s, err := r.statusOf(ctx, g)
		t.States[s.State]++
		if err == nil {
			t.Lag += s.Lag
			t.DroppedFull += s.DroppedFull
		}
	}
	t.Counts = r.total.add(Counts{})
	return t
}
