package sessionlink

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A holder is a Host's view of one node, for as long as that has one token.
type holder struct {
	host        *Host
	node, token uint64
	stored      map[uint64]bool // its publications that an earlier leader has stored
	stream      *stream
	ctx         context.Context // ends when it is being expelled
	cancel      context.CancelFunc
	expelling   sync.Once

	// See resume.go.
	arriving []*held // in the round that is being received
	rounds   chan round
	recalls  chan recall
	ready    chan struct{} // closed after its first round
	resumed  chan struct{} // closed after its last

	repeats  atomic.Uint64 // requests up to this number may have reached an earlier leader
	expelled chan struct{} // closed when its token is removed from the store
	stopping atomic.Bool   // it sends its clients away

	clientsOnly atomic.Bool // see Host.ServeClients
	outbox      outbox

	mu        sync.Mutex // guards the fields below
	sessions  map[uint64]*held
	link      *rpc.Conn // nil: there is none
	downSince time.Time
	linked    bool // it has had a link to this Host
}

func newHolder(h *Host, s engine.Sender) *holder {
	n := &holder{
		host: h, node: s.Node, token: s.Token, stored: s.Stored, stream: newStream(), sessions: map[uint64]*held{}, downSince: time.Now(),
		rounds: make(chan round, 1), recalls: make(chan recall),
		ready: make(chan struct{}), resumed: make(chan struct{}), expelled: make(chan struct{}),
	}
	n.ctx, n.cancel = context.WithCancel(h.ctx)
	return n
}

// serve sends on a link, in place of any earlier one, until it ends.
func (n *holder) serve(ctx context.Context, link *rpc.Conn) {
	defer context.AfterFunc(n.ctx, func() { link.Close() })()
	n.mu.Lock()
	if n.link != nil {
		n.link.Close()
	}
	n.link, n.linked = link, true
	n.mu.Unlock()
	_ = n.stream.send(ctx, link, func() bool { return false }) // the Client dials again
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.link == link {
		n.link, n.downSince = nil, time.Now()
	}
}

// overdue reports whether the node has been without a link for too long.
func (n *holder) overdue() bool {
	n.mu.Lock()
	up, linked, absent := n.link != nil, n.linked, time.Since(n.downSince)
	n.mu.Unlock()
	switch {
	case up, n.ctx.Err() != nil:
		return false
	case !linked && !isClosed(n.resumed):
		return absent > attachTime || !n.host.cfg.Running(n.node)
	case !isClosed(n.resumed) || n.host.awaits(n):
		return absent > awaitedTime
	}
	return absent > absentTime
}

// expel makes the node's token invalid, and then lets go of its sessions in the background.
// When it returns, the token is gone from the store or the Host has stopped.
func (n *holder) expel(why string) {
	h := n.host
	n.expelling.Do(func() {
		n.cancel()
		if err := h.cfg.Store.RemoveSender(h.ctx, n.token); err != nil {
			h.stop() // nobody may go on without the node
			return
		}
		close(n.expelled) // commit point: from here on, nobody waits for the node
		h.mu.Lock()
		if h.holders[n.node] == n {
			delete(h.holders, n.node)
		}
		h.mu.Unlock()
		n.mu.Lock()
		sessions := slices.Collect(maps.Values(n.sessions))
		n.mu.Unlock()
		if len(sessions) > 0 {
			h.cfg.Log.Info("the clients of a node count as disconnected", "node", n.node, "clients", len(sessions), "reason", why)
		}
		h.releaseWaiters()
		h.spawn(func() {
			for _, s := range sessions {
				h.spawnTransition(s.abandon)
			}
		})
	})
}

// receive handles a chunk from the Client.
func (n *holder) receive(c chunk) {
	if n.ctx.Err() != nil {
		return
	}
	n.stopping.Store(c.Stopping)
	confirms := c.Confirmed > n.stream.confirmed.Load()
	if err := n.stream.receive(c, n.dispatch); err != nil && n.ctx.Err() == nil {
		n.host.cfg.Log.Error("a node sent a malformed frame", "node", n.node, "err", err)
		n.cancel()
		n.host.spawn(func() { n.expel("it sent a malformed frame") })
	}
	if confirms {
		n.host.releaseWaiters()
	}
}

// dispatch handles a frame, or queues it behind the others of its organisation. It does not block.
func (n *holder) dispatch(f frame) error {
	switch f.kind {
	case kindLimit:
		l, err := rpc.Unmarshal[limit](f.body)
		if err == nil {
			n.host.cfg.Store.Limit(l.Org, l.Limits)
		}
		return err
	case kindResume:
		return n.receiveResumption(f)
	case kindDefersClean:
		n.host.tenantOf(auth.OrgID(f.body)).recallsTopics.Store(true)
		return nil
	case kindResumed:
		return n.receiveRound(f)
	case kindPost, kindSync:
		d := decoder{rest: f.body}
		org, partition := engine.PartitionID(d.bytes()).Split()
		nobody := &held{holder: n, tenant: n.host.tenantOf(org)}
		nobody.claim.ID = engine.SessionID{Owner: auth.Principal{Org: org}}.In(partition)
		f.body = d.rest
		nobody.tenant.queue(job{nobody, f})
		return d.err
	case kindClaim:
		c, err := rpc.Unmarshal[engine.Claim](f.body)
		if err != nil {
			return err
		}
		if _, err := n.add(f.handle, c); err != nil {
			return err
		}
	}
	n.mu.Lock()
	s := n.sessions[f.handle]
	n.mu.Unlock()
	if s != nil {
		s.tenant.queue(job{s, f})
	} else if f.number != 0 {
		n.answer(f.number, nil, engine.ErrLost)
	}
	return nil
}

var (
	errHandle   = errors.New("a session's handle is in use")
	errNoClient = errors.New("a broker may not claim the server's own sessions")
)

// add makes the record of a session that is about to be claimed.
func (n *holder) add(handle uint64, c engine.Claim) (*held, error) {
	if c.ID.Owner.Kind == auth.System && n.clientsOnly.Load() {
		return nil, errNoClient
	}
	s := &held{holder: n, tenant: n.host.tenantOf(c.ID.Owner.Org), handle: handle, claim: c}
	s.claim.Sink = s
	s.claim.KeepQoS0 = false // it is for consumers, which use remoteengine
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sessions[handle] != nil {
		return nil, errHandle
	}
	if err := n.ctx.Err(); err != nil { // expel would miss it
		return nil, err
	}
	n.sessions[handle] = s
	return s, nil
}

// answer sends the outcome of a request, unless that is left to the next leader.
func (n *holder) answer(number uint64, result []byte, err error) {
	if !n.host.failed(err) {
		n.stream.write(answerFrame(number, result, err), false)
	}
}

func answerFrame(number uint64, result []byte, err error) frame {
	if err != nil {
		return frame{kind: kindFailed, number: number, body: errorBody(err)}
	}
	return frame{kind: kindDone, number: number, body: result}
}

func errorBody(err error) []byte {
	body, _ := rpc.Marshal(rpc.ErrorOf(err)) // a few texts always encode
	return body
}

// Deliveries with QoS 0 are not held back by their publisher, so they are dropped when a node falls behind.
const (
	// congested is the backlog of a stream from which each organisation's share is counted.
	congested = 4 << 20
	// maxShare is how many bytes an organisation may add to a congested stream. It has room for a burst,
	// such as a picture from each of 24 cameras, while another organisation congests the stream.
	maxShare = 16 << 20
)

// An outbox writes deliveries, so that a message crosses to a node once for all of its sessions.
type outbox struct {
	mu      sync.Mutex    // guards the fields below, and keeps a message and its delivery together
	origin  engine.Origin // of the latest message in the stream
	shares  map[auth.OrgID]int
	scratch []byte
}

// deliver writes a delivery and returns its chunk, or reports false if it is dropped.
func (n *holder) deliver(handle uint64, m *engine.Message, how engine.Delivery) (chunk uint64, ok bool) {
	o := &n.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	var origin engine.Origin
	if m.Origin != nil {
		origin = *m.Origin
	}
	if origin != o.origin || origin.Number == 0 {
		if how.QoS == 0 && !o.hasRoom(m, n.stream.backlog.Load()) {
			return 0, false
		}
		o.origin = origin
		o.scratch = appendMessage(appendOrigin(o.scratch[:0], origin), m, auth.Principal{})
		n.stream.write(frame{kind: kindMessage, body: o.scratch}, false)
		if cap(o.scratch) > chunkSize {
			o.scratch = nil
		}
	}
	o.scratch = appendOptional(appendDelivery(o.scratch[:0], how, 0), how)
	return n.stream.write(frame{kind: kindDeliver, handle: handle, body: o.scratch}, how.QoS > 0), true
}

// hasRoom counts a message for its organisation, unless that has used up its share. mu is held.
func (o *outbox) hasRoom(m *engine.Message, backlog int64) bool {
	if backlog < congested {
		o.shares = nil
		return true
	}
	if o.shares == nil {
		o.shares = map[auth.OrgID]int{}
	}
	if o.shares[m.Org] >= maxShare {
		return false
	}
	o.shares[m.Org] += costOf(m.Payload)
	return true
}
