package embedded

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A session is what is known of a session in memory. Its queue is on disk; only
// the most recent entries of a session that keeps up are here too.
type session struct {
	alone      subscriber
	id         engine.SessionID
	o          *org
	number     uint64
	persistent bool
	route      bool // see engine.SessionID.IsRoute

	staleIDsUpTo engine.Offset // see rollback.go; it is set before the session is claimed

	holder atomic.Pointer[handle] // written by the loop; nil: nobody

	// What the queue holds, with what publishers have reserved.
	count, bytes    atomic.Int64
	most, mostBytes atomic.Int64
	endWhenFull     atomic.Bool // no message is refused for want of room: the session ends
	dropOldest      atomic.Bool // nor with this: the oldest messages make room
	keepQoS0        atomic.Bool // see engine.Claim
	refused         refusals
	recipient       atomic.Pointer[recipient] // written by the loop; nil: it takes everything
	backfillDue     atomic.Bool               // the next Read queues more retained messages

	// Of the loop.
	uid          string // of the owner that claimed it
	expiry       time.Duration
	closed       time.Time
	subs         subSet
	part         *part // nil: the organisation has no partitions
	received     map[uint16]struct{}
	cursor       cursor
	reservation  reservation
	removed      map[engine.Offset]struct{} // of those from cursor.low on
	backfill     *backfill                  // nil: no retained messages are on their way
	nextSeek     int                        // size of removed at which low is looked up
	packing      *packing                   // of the batch being built; nil: none
	wasted       int64                      // bytes of removed entries in packs that are there still
	unpacked     uint64                     // the last batch that took one of its packs apart
	trimmed      engine.Offset              // nothing up to here is left to drop
	dropped      int64                      // messages, because the queue was full
	dropTimes    dropTimes                  // of those
	warned       engine.Warning             // the level that its owner knows of
	gone         bool
	ownerDropped bool // it has ended with its owner
	storedAsHeld bool // by its latest record
	hasStaleIDs  bool // see staleIDsName
	waking       bool // it is among those to be woken
	dirty        bool // the cursor is to be written with the batch
	next, prev   *session
	deadline     int // place in the heap of deadlines; -1: none

	yielded         struct{ count, bytes int64 } // its part of org.yielding
	groups          map[groupKey]struct{}        // that it is in, or has left with messages
	orgGroups       bool                         // see engine.Recipient
	doubtedFrom     engine.Offset                // the first entry since its rights were last doubted
	rightsState     rightsState
	unchecked       bool // its queue may hold messages that it may not receive
	sharesUnchecked bool // and those of groups have not been looked for yet
	purging         bool

	mu       sync.Mutex // guards what follows
	durable  engine.Offset
	sent     engine.Offset // Read has returned entries up to here
	tail     []recent      // without gaps, up to durable; not read yet
	early    []recent      // in order, above durable; see early.go
	tailSize int64
	tailPeak int                       // entries in the last tail that was read, to size the next one
	ahead    *ahead                    // nil: nothing was read ahead
	inflight map[engine.Offset]meta    // read by the holder and not acknowledged
	low      engine.Offset             // a copy of cursor.low
	cuts     cuts                      // written by the loop
	gaps     map[engine.Offset]*gaps   // of packs that are removed in part, by where they begin; written by the loop
	origins  map[uint16]*engine.Origin // see loadOrigin
	declined map[engine.Offset]bool    // entries that Read has left for another member; see purge.go
	tickets  map[engine.Offset]ticket  // of a session without a queue
}

// A recent entry is one that is still in memory.
type recent struct {
	offset   engine.Offset
	message  *engine.Message
	delivery engine.Delivery
	meta     meta
}

// maxTail bounds the recent entries of one session. A part of the server gets the messages of a
// whole organisation and reads them in large batches, so it may have systemTail times as many.
const (
	maxTail      = 256
	maxTailBytes = 256 << 10
	systemTail   = 64
)

func newSession(o *org, id engine.SessionID, number uint64, persistent bool) *session {
	s := &session{id: id, o: o, number: number, persistent: persistent, deadline: -1, cursor: cursor{next: 1, low: 1}, low: 1}
	s.alone.s = s
	s.route = id.IsRoute()
	return s
}

// limit sets what the queue may hold.
func (s *session) limit(messages, bytes int64, endWhenFull, dropOldest bool) {
	s.dropOldest.Store(dropOldest)
	s.most.Store(messages)
	s.mostBytes.Store(bytes)
	s.endWhenFull.Store(endWhenFull)
}

// reserve makes room in the queue, or reports why there is none.
func (s *session) reserve(size int64) fullness {
	return full(&s.count, &s.bytes, 1, size, s.most.Load(), s.mostBytes.Load())
}

// unreserve gives room back.
func (s *session) unreserve(size int64) {
	s.count.Add(-1)
	s.bytes.Add(-size)
}

// forceRoom reserves room even beyond the limits.
func (s *session) forceRoom(size int64) {
	s.count.Add(1)
	s.bytes.Add(size)
}

// fits reports whether reserve would find room now.
func (s *session) fits(size int64) bool {
	return s.count.Load() < s.most.Load() && s.bytes.Load()+size <= s.mostBytes.Load()
}

// visible makes an entry, which is durable now, readable. It reports whether that is still to be read.
func (s *session) visible(r recent, held bool) (unread bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.durable = r.offset
	if early, found := s.takeEarly(r.offset); found {
		r = early
	}
	unread = r.offset > s.sent
	if !unread || !held || r.message == nil || s.holder.Load() == nil {
		s.dropTail()
		return unread
	}
	s.addToTail(r)
	return true
}

// addToTail keeps a durable entry in memory, if there is room. The caller holds mu.
func (s *session) addToTail(r recent) {
	if n := len(s.tail); n > 0 && s.tail[n-1].offset+1 != r.offset {
		s.dropTail()
	}
	if !s.tailHasRoom(r.meta.size) {
		s.dropTail()
		return
	}
	if s.tail == nil {
		s.tail, s.tailPeak = make([]recent, 0, s.tailPeak+s.tailPeak/4), 0
	}
	s.tail = append(s.tail, r)
	s.tailPeak = max(s.tailPeak, len(s.tail))
	s.tailSize += r.meta.size
	s.o.e.recent.Add(r.meta.size)
}

// tailHasRoom reports whether one more recent entry may be kept. The caller holds mu.
func (s *session) tailHasRoom(size int64) bool {
	used, budget := s.o.e.recent.Load(), s.o.e.limits.Recent
	factor := 1
	if s.id.Owner.Kind == auth.System && used <= budget/4 { // the rest is for clients
		factor = systemTail
	}
	return len(s.tail) < factor*maxTail && s.tailSize+size <= int64(factor)*maxTailBytes && used <= budget
}

// dropTail forgets the recent entries: they are read from disk. The caller
// holds mu.
func (s *session) dropTail() {
	s.o.e.recent.Add(-s.tailSize)
	s.tail, s.tailSize, s.tailPeak = nil, 0, 0
}

// release forgets what is in memory for the holder.
func (s *session) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropTail()
	s.dropAhead()
	s.inflight, s.declined, s.trimmed = nil, nil, 0
	maps.DeleteFunc(s.gaps, func(_ engine.Offset, g *gaps) bool { return g.apart }) // who reads on finds single entries
}

// A handle is a held session.
type handle struct {
	s    *session
	sink engine.Sink

	mayWait func() // nil: nobody wants to know

	// Of the goroutine that publishes.
	received map[uint16]struct{}
	matches  map[string]*match
	last     *match
	paced    bool // as its latest message

	// See order.go.
	hasQueued     bool          // it has published a message that a session queues
	awaitsOffsets bool          // and the loop may not have run the latest one yet
	newest        atomic.Uint64 // the offset of the latest entry of its own queue since its claim; written by the loop

	refused    refusedIDs
	delivering atomic.Int32 // calls of deliverStamped
}

// refusedIDs are packet identifiers that the loop refused messages with, and
// that the goroutine that publishes takes for received still.
type refusedIDs struct {
	some atomic.Bool
	mu   sync.Mutex // guards ids
	ids  []uint16
}

func (r *refusedIDs) add(id uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ids = append(r.ids, id)
	r.some.Store(true)
}

// take returns the identifiers, and forgets them.
func (r *refusedIDs) take() []uint16 {
	if !r.some.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := r.ids
	r.ids = nil
	r.some.Store(false)
	return ids
}

var _ engine.Session = (*handle)(nil)

// held reports whether h still has its session.
func (h *handle) held() bool { return h.s.holder.Load() == h }

// session returns the session of a handle, or nil for a sender without one.
func (h *handle) session() *session {
	if h == nil {
		return nil
	}
	return h.s
}
