// Package embedded is the engine of a single node, or of one group of a cluster: one
// Pebble store, written by one committer.
//
// What it promises is what package engine promises. A callback with nil means
// that one write-ahead log sync covers everything it stands for. Whoever waits
// while a sync is under way is served by the next one, all together. So a lone
// publisher waits for exactly one sync. Changes that hold nobody up wait for a timer too (delay.go),
// and connected clients may read their messages meanwhile (early.go).
//
// How it is built. Everything that must be kept passes, in order, through one
// goroutine, the loop. It alone changes sessions, subscriptions and queues, it
// numbers queue entries, and it writes all of that into the batch being built.
// A second goroutine, the writer, commits batches one after the other; when one
// is durable the loop makes it visible: entries become readable, callbacks are
// called, sinks are woken. Publishing matches and seals in the publisher's
// goroutine, without a lock, and reaches the loop only with what must be kept.
// Opening a store feeds what it finds to the same code.
//
// Lock order: org.retained or session.mu, then loop.mu. Nothing waits for the
// disk under any of them.
//
// Open checks every file first (package dbrepair), repairs damage, and reports
// what it cost.
//
// What it does not do: share its folder with another process, or decide who may do
// what.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/ballast"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/dbrepair"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Options say where an Engine keeps its data and with what.
type Options struct {
	Dir string
	FS  vfs.FS // nil: the disk

	// Replica, if not nil, is used instead of a store in Dir, and stays open after Close.
	Replica Replica
	// Follower, if not nil, has followed that Replica. Open takes over the sessions that it has in memory.
	Follower *Follower

	// Resuming says that connections may have outlived the previous engine. Call EndResuming when they are back.
	Resuming bool
	// Loaded, if not nil, counts the records that Open reads.
	Loaded *atomic.Uint64

	// Sealer returns what encrypts the messages of an organisation. An error is
	// a refusal of whatever needs it. It is asked once per organisation, and
	// again after the organisation was dropped.
	Sealer func(ctx context.Context, org auth.OrgID) (Sealer, error)

	Log      *slog.Logger
	LimitLog *quota.Log       // nil: nobody looks which sessions reached a limit
	Now      func() time.Time // nil: time.Now

	// Ended is told of a session that nobody holds and that has ended before its
	// time, with a will that is due now. nil: nobody is. It must return at once.
	Ended func(engine.SessionID)

	// Warn is told of a queue that fills up or drops messages. It may be nil, and
	// must return at once.
	Warn func(engine.Queue, engine.Warning)

	// Damaged is told of each damaged file during Open. If it fails, so does Open,
	// and the next one reports the file again. nil: the report is only logged.
	Damaged func(corruption.Report) error
	// Aside is the folder that damaged files are moved to; empty: one inside Dir.
	Aside string

	// MakeRoom is called when a write finds the disk full, and reports whether it
	// freed some space. The write is urgent if it deletes what an owner asked to
	// delete. It may be nil.
	MakeRoom func(urgent bool) bool
	// Relieved reports whether another node is about to take over from this Replica. A nearly full disk
	// then refuses nothing, and clients see an ordinary change of leader. It may be nil.
	Relieved func() bool

	// ChangePart reaches the engine of any partition. nil: all are in this one.
	ChangePart func(context.Context, engine.PartChange) error
	// Pausing is told when the pause of a partition has begun, and when it has ended. Wills
	// move in between. It may be nil.
	Pausing func(id engine.PartitionID, paused bool)

	Limits Limits
}

// Limits bound what an Engine uses. A zero stands for the default.
type Limits struct {
	Queue      int   // messages a session's queue may hold if its Claim does not say; 10,000
	QueueBytes int64 // bytes a session's queue may hold if its Claim does not say; 64 MiB
	Pending    int   // bytes waiting to be committed before Publish blocks, shared by all organisations; 32 MiB
	Cache      int64 // bytes of the store's block cache; 64 MiB
	Recent     int64 // bytes of messages kept in memory for sessions that keep up; 64 MiB
	Reserve    int64 // bytes of disk that are left free; 128 MiB
	Shared     int64 // bytes of copies of shared messages that members without a queue have not acknowledged; 128 MiB
}

func (l Limits) orDefault() Limits {
	set := func(v *int64, def int64) {
		if *v <= 0 {
			*v = def
		}
	}
	if l.Queue <= 0 {
		l.Queue = 10_000
	}
	if l.Pending <= 0 {
		l.Pending = 32 << 20
	}
	set(&l.QueueBytes, 64<<20)
	set(&l.Cache, 64<<20)
	set(&l.Recent, 64<<20)
	set(&l.Reserve, ballast.RefuseBelow)
	set(&l.Shared, 128<<20)
	return l
}

// An Engine is the embedded engine.
type Engine struct {
	sealer   func(ctx context.Context, org auth.OrgID) (Sealer, error)
	dir      string
	fs       vfs.FS
	log      *slog.Logger
	limitLog *quota.Log
	now      func() time.Time
	ended    func(engine.SessionID)
	warn     func(engine.Queue, engine.Warning)
	pausing  func(id engine.PartitionID, paused bool)
	limits   Limits
	defaults quota.Limits // of an organisation that Limit was not called for

	db       *pebble.DB
	replica  Replica     // nil: lock and witness are set
	relieved func() bool // as in Options
	lock     *pebble.Lock
	witness  *dbrepair.Witness
	loop     *loop
	sweeper  *sweeper
	endings  *endings
	rights   *rightsFollower
	health   *health

	opened      time.Time
	loaded      *atomic.Uint64
	firstNumber uint64       // numbers up to this one are from before this start
	ticketBytes atomic.Int64 // see Limits.Shared

	orgs    sync.Map // engine.PartitionID → *org
	numbers atomic.Uint64
	recent  atomic.Int64 // bytes in all tails

	retainedSizes atomic.Int64 // see overlay.allSizes

	deleting atomic.Int64 // calls that wait for a deletion to be durable
	wipes    wipes
	synced   engine.Durations

	readers readers

	closing sync.Once
	closed  error
}

var _ engine.Store = (*Engine)(nil)

// Open opens the store in o.Dir, or makes one. It fails if another process has
// it open, or if a newer version of the format is in it.
func Open(ctx context.Context, o Options) (*Engine, error) {
	if o.Sealer == nil || o.Log == nil || o.Dir == "" {
		return nil, errors.New("open message store: a folder, a sealer and a log are needed")
	}
	e := &Engine{sealer: o.Sealer, dir: o.Dir, fs: o.FS, log: o.Log, limitLog: o.LimitLog, now: o.Now, ended: o.Ended,
		pausing: o.Pausing, replica: o.Replica, relieved: o.Relieved, limits: o.Limits.orDefault(), defaults: quota.Defaults()}
	if e.fs == nil {
		e.fs = vfs.Default
	}
	if e.now == nil {
		e.now = time.Now
	}
	if e.warn = o.Warn; e.warn == nil {
		e.warn = func(engine.Queue, engine.Warning) {}
	}
	if o.Damaged == nil {
		o.Damaged = func(r corruption.Report) error {
			e.log.Error("the message store was damaged: " + r.String())
			return nil
		}
	}
	if o.Aside == "" {
		o.Aside = e.fs.PathJoin(o.Dir, corruption.Folder)
	}
	e.health = newHealth(e.log)
	e.sweeper = newSweeper(e)
	e.endings = newEndings(e, o.ChangePart)
	e.rights = &rightsFollower{e: e, wake: background.NewSignal()}
	load := e.load
	if o.Follower != nil && o.Follower.handOver(e) {
		load = e.finishLoad
	}
	if err := e.openStore(ctx, o); err != nil {
		return nil, fmt.Errorf("open message store in %s: %w", o.Dir, err)
	}
	e.opened, e.firstNumber = e.now(), e.numbers.Load()
	e.loop = newLoop(e)
	e.loop.resuming = o.Resuming
	e.loaded = cmp.Or(o.Loaded, new(atomic.Uint64))
	if err := load(ctx, nil); err != nil {
		return nil, errors.Join(fmt.Errorf("open message store in %s: %w", o.Dir, err), e.closeStore())
	}
	e.loop.start()
	e.sweeper.start()
	e.endings.start()
	e.rights.start()
	return e, nil
}

// Close lets go of every session, commits what is waiting and closes the store.
// Nothing may be called any more; what still is gets ErrClosed.
func (e *Engine) Close() error {
	e.closing.Do(func() {
		e.rights.stop()
		e.endings.stop()
		e.sweeper.stop()
		e.loop.stop()
		e.readers.stop(e.stuck())
		e.closed = e.closeStore()
	})
	return e.closed
}

// Health returns nil, or why the engine refuses to keep anything now: an error
// that is ErrDiskFull or ErrFailed.
func (e *Engine) Health() error { return e.health.refusal() }

// CheckHealth is Health after a look at the disk, which an idle engine does not take by itself.
func (e *Engine) CheckHealth() error {
	e.checkSpace()
	return e.Health()
}

// read begins reading the store, which is not closed until done is called.
func (e *Engine) read() (done func(), err error) {
	if err := e.health.failure(); err != nil {
		return nil, err
	}
	if !e.readers.enter() {
		return nil, errClosed()
	}
	return e.readers.leave, nil
}

// readers counts who is reading the store. One reader may begin another read:
// so this is not a lock.
type readers struct {
	mu     sync.Mutex // guards what follows
	n      int
	closed bool
	idle   chan struct{} // closed when the last one leaves; nil: nobody waits
}

func (r *readers) enter() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	r.n++
	return true
}

func (r *readers) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.n--; r.n == 0 && r.idle != nil {
		close(r.idle)
	}
}

// stop lets nobody else in, and waits for those who are, unless the store has
// failed and may hold them for ever.
func (r *readers) stop(failing <-chan struct{}) {
	r.mu.Lock()
	r.closed = true
	if r.n > 0 {
		r.idle = make(chan struct{})
	}
	idle := r.idle
	r.mu.Unlock()
	if idle != nil {
		select {
		case <-idle:
		case <-failing:
		}
	}
}

// number returns a number that no session or message had or will have.
func (e *Engine) number() uint64 { return e.numbers.Add(1) }

// org returns the state of an organisation or of one of its partitions, which is made when first needed.
func (e *Engine) org(id engine.PartitionID) (*org, error) {
	if o, ok := e.orgs.Load(id); ok {
		return o.(*org), nil
	}
	if id == "" || len(id) > 255 {
		return nil, errs.E(errs.Invalid, "organisation id must have 1 to 255 bytes")
	}
	made := newOrg(e, id)
	if made.partition != 0 {
		first, err := e.org(engine.PartitionOf(made.name, 0))
		if err != nil {
			return nil, err
		}
		made.tenant = first.tenant
	}
	o, existed := e.orgs.LoadOrStore(id, made)
	if !existed {
		made.enrol(made)
	}
	return o.(*org), nil
}
