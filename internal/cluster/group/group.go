// Package group replicates one state machine with Raft.
//
// The leader computes each change and proposes the result; followers only apply it.
// Propose returns nil once a majority has synced the change and this node has applied
// it. The package opens no sockets and does not decide who is a member.
//
// Three goroutines run a group: the loop owns Raft and the log (loop.go), the applier
// feeds the state machine (apply.go), and a third runs Config.Lead (leader.go).
package group

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/raftlog"
)

const (
	tick           = 50 * time.Millisecond
	heartbeatTicks = 2  // the loop sends heartbeats itself, as ReadIndex, to learn when they are answered
	electionTicks  = 20 // a follower waits this long, and up to a quarter more
	election       = electionTicks * tick
	// lease is how long a leader trusts a majority's answer. It is shorter than election,
	// the time for which that majority refuses to vote for any other node.
	lease = 800 * time.Millisecond
	// commitSyncDelay is how long a new commit index waits, so that it can be written to disk together with new entries.
	commitSyncDelay = 5 * time.Second
	// retry is the pause after a failed write, usually to a full disk.
	retry = 500 * time.Millisecond
)

// A Machine is the replicated state, stored in one folder.
type Machine interface {
	// Apply makes a change, unless the state already includes that index.
	Apply(index uint64, change []byte) error
	// Sync makes all applied changes durable. It may run beside Apply.
	Sync() error
	// Checkpoint copies the state into the new folder dir. It may run beside Apply.
	Checkpoint(dir string) error
	// Sum returns a checksum of the state as it is now, at index. It calls pinned as soon as
	// Apply may go on. It returns ErrAhead if the state includes later changes.
	Sum(ctx context.Context, index uint64, pinned func()) ([]byte, error)
	Close() error
}

// Config describes one node's replica of a group. All fields are required.
type Config struct {
	Node uint64
	Dir  string
	Log  *slog.Logger
	// Open opens the state in dir, which may be empty.
	Open func(dir string) (Machine, error)
	// Send queues a message without blocking, and reports false if it was dropped.
	Send func(*pb.Message) bool
	// SendSnapshot connects write to ReceiveSnapshot on the node that m is for.
	SendSnapshot func(ctx context.Context, m *pb.Message, write func(io.Writer) error) error
	// Lead runs while this node leads, and must return soon after ctx ends. If it
	// returns early, another node takes over.
	Lead func(ctx context.Context, l *Leader) error
}

// Status is one replica's view of its group.
type Status struct {
	Leader           uint64    `cbor:",omitempty"` // 0: unknown
	Term             uint64    `cbor:",omitempty"`
	Commit, Applied  uint64    `cbor:",omitempty"`
	LastTerm, Last   uint64    `cbor:",omitempty"` // of the last entry in its log; 0 from earlier releases
	Voters, Learners []uint64  `cbor:",omitempty"`
	Current          []uint64  `cbor:",omitempty"` // on the leader: the followers that keep up
	Problem          string    `cbor:",omitempty"` // why this replica cannot write or lead
	Empty            bool      `cbor:",omitempty"` // it has not received the group's state yet
	Damaged          bool      `cbor:",omitempty"` // it knows that it needs a new copy
	Written          int64     `cbor:",omitempty"` // bytes of changes that it has logged since it was opened
	Checksum         *Checksum `cbor:",omitempty"` // the latest

	Following []uint64         `cbor:",omitempty"` // on the leader: the members that keep up, possibly with some lag
	Behind    map[uint64]int64 `cbor:",omitempty"` // on the leader: the bytes that each learner lacks, or NeedsCopy
}

// HasMoreThan reports whether a replica's log is more complete than another's. As in Raft's elections, the last entry
// decides: a follower learns only later that an entry is committed, and so that it may have been acknowledged.
func (s Status) HasMoreThan(other Status) bool {
	if s.Last == 0 || other.Last == 0 {
		return s.Commit > other.Commit
	}
	return cmp.Or(cmp.Compare(s.LastTerm, other.LastTerm), cmp.Compare(s.Last, other.Last), cmp.Compare(s.Commit, other.Commit)) > 0
}

// A Group is one node's replica of a group.
type Group struct {
	cfg   Config
	began time.Time
	calls chan func() // run by the loop
	life  context.Context
	stop  context.CancelCauseFunc
	tasks sync.WaitGroup

	// Owned by the loop.
	raft       *raft.RawNode
	memory     *raft.MemoryStorage
	log        *raftlog.Log
	stored     raftlog.Contents // without Entries, which are in memory
	conf       *pb.ConfState
	ticks      uint64
	heard      uint64    // the tick at which it last heard from a leader or a candidate, or was itself one
	ticked     time.Time // the time from which it has ticks to catch up; see tick.go
	changed    time.Time // when its leader or members last changed
	compacted  time.Time
	compacting bool
	offsets    []offset
	timeline   timelineBuilder
	unsynced   time.Time        // since when the log lacks the commit index; zero: it has it
	matched    map[uint64]match // by follower, as of the last trimMemory

	inUse       sync.RWMutex // held for reading by users of machine other than the applier
	machine     Machine
	receiving   sync.Mutex // one incoming snapshot at a time
	wake        chan struct{}
	backlog     atomic.Int64 // bytes that wait for the applier
	confirmed   atomic.Int64 // the send time of the last heartbeat that a majority answered, relative to began
	proposals   atomic.Uint64
	written     atomic.Int64
	damaged     atomic.Bool
	checksum    atomic.Pointer[Checksum]
	endChecksum func() // stops the checksum under way, and waits for that; owned by the applier

	mu        sync.Mutex // guards the fields below
	status    Status
	published Timeline
	problemAt time.Time
	view      context.Context // ends when the leader or the term changes
	endView   context.CancelFunc
	queue     []task
	applied   point
	leader    *Leader
}

// Run runs the group until ctx ends or the replica proves unusable, then closes it.
// A leader first hands over to another node.
func (g *Group) Run(ctx context.Context) error {
	g.tasks.Go(g.loop)
	g.tasks.Go(g.applyAll)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.life, cancel)()
	g.leadWhenElected(ctx)
	err := context.Cause(g.life)
	g.stop(nil)
	g.tasks.Wait()
	g.receiving.Lock() // for good, since the folder may be deleted next
	return errors.Join(err, g.Close())
}

// Close closes a group that was never run.
func (g *Group) Close() error {
	g.stop(nil)
	g.inUse.Lock() // waits for a Checkpoint
	defer g.inUse.Unlock()
	return errors.Join(g.log.Close(), g.machine.Close())
}

// Status returns the replica's status, and a context that ends when its Leader or Term changes.
func (g *Group) Status() (Status, context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.status
	s.Applied = g.applied.index
	s.Empty = s.Applied == 0
	s.Written, s.Damaged, s.Checksum = g.written.Load(), g.damaged.Load(), g.checksum.Load()
	if time.Since(g.problemAt) > 10*election { // a lasting problem is reported again and again
		s.Problem = ""
	}
	return s, g.view
}

// Read calls fn with the replica's machine, which is not replaced meanwhile.
func (g *Group) Read(fn func(Machine)) {
	g.inUse.RLock()
	defer g.inUse.RUnlock()
	fn(g.machine)
}

func (g *Group) report(what string, err error) {
	problem := what + ": " + err.Error()
	if s, _ := g.Status(); s.Problem != problem {
		g.cfg.Log.Error(what, "err", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status.Problem, g.problemAt = problem, time.Now()
}

// resolve withdraws a report.
func (g *Group) resolve(what string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if strings.HasPrefix(g.status.Problem, what) {
		g.status.Problem = ""
	}
}

// retryWrite repeats write until it succeeds, and reports false if the group stopped first.
// A node that cannot write must not lead.
func (g *Group) retryWrite(what string, write func() error) bool {
	for failed := false; ; failed = true {
		err := write()
		if err == nil {
			if failed {
				g.resolve(what)
			}
			return true
		}
		if errors.Is(err, ErrDiffers) {
			g.damaged.Store(true)
		}
		g.report(what, err)
		g.depose()
		if !sleep.For(g.life, retry) {
			return false
		}
	}
}

// offer makes the loop run fn, unless the loop is too far behind.
func (g *Group) offer(fn func()) {
	select {
	case g.calls <- fn:
	default:
	}
}

// call makes the loop run fn, unless ctx ends first.
func (g *Group) call(ctx context.Context, fn func()) {
	select {
	case g.calls <- fn:
	case <-ctx.Done():
	}
}
