package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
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

// health is how the last attempts of a worker went.
type health struct {
	state    string
	err      string    // the last one; a success does not clear it
	detail   string    // what the destination has said of it
	failed   time.Time // when that was
	since    time.Time // of the first failure after the last success
	reported bool      // an alert was raised since then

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
	w.mu.Lock()
	before := w.health
	h := &w.health
	h.state, h.err, h.failed = state, text, time.Now().UTC()
	h.detail = ""
	if delay, ok := errors.AsType[*destination.Delay](err); ok {
		h.detail = safetext.Printable(delay.Detail, maxReason)
	}
	h.reported = h.reported && before.state == state
	if h.since.IsZero() {
		h.since = h.failed
	}
	w.mu.Unlock()
	if before.since.IsZero() || before.err != text {
		w.runner.cfg.Log.Info("a route cannot deliver; its messages wait", "org", string(w.key.Org), "route", w.job.Name, "reason", text)
	}
}

// A Status says how a job is doing.
type Status struct {
	State     string
	Error     string    // the last one since the job was started or changed
	ErrorTime time.Time // when that was
	Rate      float64   // messages delivered per second, lately
	Counts

	// Detail is what the destination has said of Error. It may quote a payload, as Rejection may.
	Detail string
	// Rejection is the reason for the last one. It may quote a payload, so it is only for who may receive all.
	Rejection     string
	RejectionTime time.Time
	JustRejected  bool // the last batch had one

	// These are set by Runner.Status only.
	Lag, LagBytes       int64 // of the messages that wait
	MaxLag, MaxLagBytes int64 // what the backlog may hold; 0: the engine's default
	DroppedFull, Failed int64 // dropped from a full backlog; now in the list of failed messages
}

// Dropped returns how many messages are lost for any reason.
func (s Status) Dropped() uint64 {
	return uint64(s.DroppedFull) + s.DroppedQoS0 + s.DroppedFailed + s.DroppedUnread + s.DroppedRewound + s.Expired
}

func (w *worker) status() (Status, *Job) {
	counts := w.currentCounts()
	w.mu.Lock()
	defer w.mu.Unlock()
	s := Status{State: w.health.state, Error: w.health.err, ErrorTime: w.health.failed, Rate: w.rate.perSecond(time.Now()), Counts: counts}
	s.Rejection, s.RejectionTime, s.JustRejected = w.health.rejection, w.health.rejected, w.health.justRejected
	s.Detail = w.health.detail
	if w.job.Paused {
		s.State = Paused
	}
	return s, w.job
}

// Status returns how a job is doing. After an error, all is set that does not need the failed store.
func (r *Runner) Status(ctx context.Context, key Key) (Status, error) {
	w := r.worker(key)
	if w == nil {
		s := Status{State: Connecting}
		err := r.countFailed(ctx, key, &s)
		return s, err
	}
	s, job := w.status()
	s.MaxLag, s.MaxLagBytes = int64(job.Queue), job.QueueBytes
	if err := w.measureBacklog(ctx, job, &s); err != nil {
		if s.State == Running { // it would look as if nothing waited
			s.State = Retrying
		}
		return s, backlogUnavailable(err)
	}
	err := r.countFailed(ctx, key, &s)
	return s, err
}

func (r *Runner) countFailed(ctx context.Context, key Key, s *Status) error {
	ctx = key.context(ctx)
	err := store.Row(ctx, r.cfg.DB,
		`SELECT COUNT(*) FROM route_failure WHERE org = $1 AND route = $2`, key.Org, key.ID).Scan(&s.Failed)
	return outage.Wrap(err)
}

func (w *worker) measureBacklog(ctx context.Context, job *Job, s *Status) error {
	id := job.session(w.key)
	buffered, bufferedBytes := w.consumer.Buffered()
	note := func(messages, bytes, dropped int64) {
		s.Lag, s.LagBytes, s.DroppedFull = messages+int64(buffered), bytes+int64(bufferedBytes), dropped
	}
	if job.Connector { // they share one owner
		return w.runner.cfg.Engine.EachQueue(ctx, w.key.Org, func(q engine.Queue) {
			if q.Session == id {
				note(q.Messages, q.Bytes, q.Dropped)
			}
		})
	}
	stats, err := w.runner.cfg.Engine.Stats(ctx, id.Owner)
	note(stats.Queued, stats.QueuedBytes, stats.Dropped)
	return err
}

// Jobs returns the jobs of an organisation by their IDs.
func (r *Runner) Jobs(org auth.OrgID) map[string]*Job {
	all := map[string]*Job{}
	for _, w := range r.all() {
		if w.key.Org == org {
			_, all[w.key.ID] = w.status()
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
	for _, w := range r.all() {
		s, job := w.status()
		t.States[s.State]++
		if w.measureBacklog(ctx, job, &s) == nil {
			t.Lag += s.Lag
			t.DroppedFull += s.DroppedFull
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t.Counts = r.total
	return t
}
