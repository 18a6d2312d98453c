package delivery

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

const (
	maxWaiting = 8 << 20 // bytes of messages with QoS 0 that wait for one job; more are dropped
	readSize   = 256     // messages that are read from a queue at a time
)

// A process holds the state that the workers in one process share.
type process struct {
	engine Engine
	log    *slog.Logger
	total  sharedCounts // of its workers
}

// A worker runs one job in one partition. It outlives changes of the job and of its session, and so do its buffer and its counts.
type worker struct {
	*process
	key        Key
	partition  int
	partitions int    // of the organisation
	view       Engine // of its partition
	control    worklink.Peer
	takesTurns atomic.Bool // the destination has too few connections for all partitions
	consumer   *consumer.Consumer
	interrupt  chan struct{} // has room for one; ends a pause, or the wait for a Source
	recheck    atomic.Bool   // an idle worker is to check its rights
	retry      atomic.Bool   // failed messages may be waiting for another attempt
	reopen     atomic.Bool   // somebody may have mended the destination

	// Owned by the Runner's goroutine. The worker's goroutine may read them, because they change only while it is stopped.
	version string
	limit   size               // of its queue
	cancel  context.CancelFunc // ends receiving
	writes  context.Context    // ends when a write must not even be finished
	abort   context.CancelFunc // ends writes
	inbound sync.WaitGroup
	mark    mark
	epoch   string

	// Owned by the worker's goroutine.
	dest      destination.Destination // nil: not connected
	source    destination.Source      // nil: not connected
	committed destination.Position    // the destination's position when it was opened
	opened    time.Time               // when that was
	offset    uint64                  // of the last queued message that was handled
	listed    map[string]bool         // the IDs in the list of failed messages when the destination was opened
	doubt     *batch                  // the last write, if its outcome is unknown
	attempted uint64                  // the number of the last write; unlike doubt, it outlasts a change of the job
	unsure    bool                    // the position may not show which messages the destination has: see position.go
	shrunk    int                     // the most messages of a batch since a write ran out of time; 0: as the Kind says
	growAfter int                     // how many more batches keep that size
	listFull  bool                    // the list of failed messages may be over its limits
	lastTaken int                     // how many messages the last batch had; the next one is likely to need as much room
	behind    bool                    // the last batch was full
	replaying bool                    // the last batch had messages that were read before
	prepared  time.Duration           // how long Job.Prepare took
	permitted time.Time               // when it last ended
	life      string                  // is in the IDs of messages with QoS 0
	volatile  uint64                  // numbers them

	// Also owned by the worker's goroutine: see blame.go.
	refusals    int             // attempts in a row in which the destination took nothing
	refused     int             // how many messages the last of them left in the backlog
	refusedFull bool            // its batch had no room for more
	windowFull  bool            // more were waiting than it has read
	believed    []string        // the IDs of those that have failed without evidence since the last delivery
	secondTry   map[string]bool // failed messages that are retried without being asked for

	mu       sync.Mutex // guards the fields below; job changes only while the worker is stopped
	job      *Job
	health   health
	counts   Counts
	saved    Counts // the counts in the database
	told     Counts // the counts that alerts have reported
	rate     rate
	reopened destination.Destination // see Job.Reopens; it changes with job

	stuck       []string // the IDs in the last write, if it has failed
	skip        *skip
	commits     commitLog
	savedUnsent bool // the database counts messages as lost that were still to be sent again
	unsavedLog  bool // commits has changed, though the counts may not have

	unsavedUsage *placeUsage // the usage of the job's table that is not stored yet
	accepted     *Acceptance // for the next connection
}

// init prepares a zero worker.
func (w *worker) init(p *process, control worklink.Peer, at place, stored record) {
	w.process, w.control = p, control
	w.key, w.partition = at.Key, at.Partition
	w.interrupt, w.life = make(chan struct{}, 1), rand.Text()[:8]
	w.partitions = at.Layout.Partitions()
	w.view = partition.View(p.engine, at.Layout, at.Partition)
	w.counts, w.saved, w.told = stored.Counts, stored.Counts, stored.Counts
	w.commits = stored.Log
	w.writes, w.abort = context.WithCancel(context.Background())
	w.consumer = consumer.New(consumer.Config{
		Engine: w.view, ReadSize: readSize, BufferBytes: maxWaiting, Ordered: true, RetryAfter: 5 * time.Second,
		Missed: w.reportGap,
		Report: func(err error) {
			p.log.Error("a route cannot read its backlog; retrying", "org", string(w.key.Org), "route", w.key.ID, "err", err)
		},
	})
}

// assign gives a stopped worker a new definition of its job.
func (w *worker) assign(job *Job, version string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.job, w.version, w.health = job, version, health{state: Connecting}
	w.stuck, w.skip, w.reopened = nil, nil, nil
	w.accepted = nil
	if job.Reopens {
		w.reopened = job.Connect(w.partition)
	}
}

// Handle implements worklink.Worker.
func (w *worker) Handle(mux *worklink.Mux) {
	getReport.Handle(mux, func(_ context.Context, head int) (report, error) { return w.report(head), nil })
	maintainWorker.Handle(mux, func(ctx context.Context, t maintenance) (bool, error) { return w.maintain(ctx, t), nil })
	saveWorker.Handle(mux, w.save)
	skipMessages.Handle(mux, w.skipHead)
	acceptChange.Handle(mux, w.accept)
	wakeWorker.Handle(mux, w.wake)
}

// Start implements worklink.Worker. The worker must have its job and its limit.
func (w *worker) Start(ctx context.Context, _ worklink.Peer) (lost <-chan struct{}, err error) {
	if w.job.Source != nil {
		ctx, w.cancel = context.WithCancel(ctx)
		if !w.job.Paused {
			w.inbound.Go(func() { w.receive(ctx) })
		}
		return nil, nil //nolint:nilnil // it has no session to lose
	}
	if err := w.claim(ctx); err != nil {
		return nil, err
	}
	w.consumer.Start(ctx, w.step)
	return w.consumer.Done(), nil
}

// Finish implements worklink.Worker. The session stays until release, and so do the messages with QoS 0.
func (w *worker) Finish(_ context.Context, abort bool) {
	if !abort {
		w.consumer.Stop() // waits for the write that is under way, whose outcome would otherwise be unknown
	}
	w.abort()
	w.consumer.Stop()
	if w.cancel != nil {
		w.cancel()
	}
	w.inbound.Wait()
	w.disconnect()
	w.closeSource()
	w.doubt, w.shrunk = nil, 0
	w.writes, w.abort = context.WithCancel(context.Background())
}

// wake makes the worker check its list of failed messages, and try again now if it is pausing.
func (w *worker) wake() {
	w.reopen.Store(true)
	w.retry.Store(true)
	select {
	case w.interrupt <- struct{}{}:
	default:
	}
	w.consumer.Wake()
}
