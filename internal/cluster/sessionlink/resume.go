package sessionlink

import (
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A node gives its sessions to a new leader in rounds. Each round is some kindResume frames and then a kindResumed,
// which says how many sessions the node still defers. The first round has only those that cannot be deferred, and the Host
// opens after it. The Host asks for each later round with a kindRecall, until none is left.
//
// A deferred session is resumed before anything depends on it:
//
//	its client sends something   the node writes the resumption ahead of the request
//	a message matches it         the publication waits for a round that names the session (Host.recallSubscribers)
//	anybody connects             the claim waits for the last round, since takeovers and limits need all sessions
//	its will or expiry is due    neither is looked at before the last round (Host.Resumed)
//
// For example, node A defers d1 to d1000, and a message arrives for d900:
//
//	A → leader   resumed, 1,000 left; the Host opens
//	leader → A   recall
//	leader       gets the message, and finds in its store that d900 subscribes
//	A → leader   d1 to d256; resumed, 744 left
//	leader → A   recall d900
//	A → leader   d900, and d257 to d512; resumed, 487 left
//	leader       publishes the message

// roundSize is how many sessions a node adds to those that a recall names.
// It is small, because a publication may have to wait for two rounds.
const roundSize = 256

// mayDefer reports whether the leader can tell from its store which messages concern the session.
// It has no subscriptions of a clean one, and chooses among the members of a shared subscription by their holders.
func (s *session) mayDefer() bool {
	shares := s.recipient != nil && s.recipient.Window > 0
	return len(s.subscriptions) == 0 && !shares && s.claim.ID.Owner.Kind != auth.System
}

// writeFirstRound begins a new stream. mu is held.
func (g *group) writeFirstRound() {
	g.deferred = make(map[engine.SessionID]*session, len(g.sessions))
	for handle, s := range g.sessions {
		switch {
		case !s.established:
		case g.attached.Recalls && s.mayDefer() && g.deferred[s.claim.ID] == nil:
			g.deferred[s.claim.ID] = s
		default:
			g.writeValue(kindResume, handle, s.resumption())
		}
	}
	g.repeats = g.requests.next() - 1
	g.endRound()
}

// writeRound answers a kindRecall.
func (g *group) writeRound(f frame) error {
	named, err := rpc.Unmarshal[[]engine.SessionID](f.body)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, id := range named {
		g.resumeIfDeferred(g.deferred[id])
	}
	left := len(g.deferred) - roundSize
	for _, s := range g.deferred {
		if len(g.deferred) == left {
			break
		}
		g.resumeIfDeferred(s)
	}
	g.endRound()
	return nil
}

// endRound writes a kindResumed. mu is held.
func (g *group) endRound() {
	g.writeValue(kindResumed, uint64(len(g.deferred)), g.repeats)
	if len(g.deferred) == 0 {
		g.deferred = nil
	}
}

// resumeIfDeferred must precede every frame of a session. s may be nil, and mu is held.
func (g *group) resumeIfDeferred(s *session) {
	if s != nil && g.deferred[s.claim.ID] == s {
		delete(g.deferred, s.claim.ID)
		g.writeValue(kindResume, s.handle, s.resumption())
	}
}

// resumption describes the session to a new leader. The group's lock is held.
func (s *session) resumption() resumption {
	return resumption{
		Claim:         s.claim,
		Persistent:    s.persistent,
		Subscriptions: slices.Collect(maps.Values(s.subscriptions)),
		Read:          s.read,
		Open:          slices.Collect(maps.Keys(s.open)),
		Recipient:     s.recipient,
		ReplacedWill:  s.replacedWill,
	}
}

// A round is what a Host has received up to a kindResumed.
type round struct {
	sessions []*held
	last     bool
}

// A recall asks a node for sessions, which it may not have.
type recall struct {
	named []engine.SessionID
	done  chan struct{} // closed when the node has resumed those that it has, or is expelled
}

// receiveResumption starts to claim a session again.
func (n *holder) receiveResumption(f frame) error {
	r, err := rpc.Unmarshal[resumption](f.body)
	if err != nil {
		return err
	}
	s, err := n.add(f.handle, r.Claim)
	if err != nil {
		return err
	}
	if invariant.Enabled {
		_, asked := n.host.recalled.Load(r.Claim.ID)
		invariant.Check(!asked || n.ctx.Err() != nil, "node %d resumes a session that a message has passed", n.node)
	}
	s.resumed = make(chan struct{})
	n.arriving = append(n.arriving, s)
	s.tenant.queueResumption(func() {
		s.resume(r)
		close(s.resumed)
	})
	return nil
}

// receiveRound handles a kindResumed.
func (n *holder) receiveRound(f frame) error {
	latest, err := rpc.Unmarshal[uint64](f.body)
	if err != nil {
		return err
	}
	n.repeats.Store(latest)
	select {
	case n.rounds <- round{sessions: n.arriving, last: f.handle == 0}:
		n.arriving = nil
		return nil
	default:
		return errMalformed // nobody has asked for it
	}
}

// resumeAll asks for rounds until the node has no more, or is expelled, or the Host stops.
func (n *holder) resumeAll() {
	defer close(n.resumed)
	more := n.awaitRound()
	close(n.ready)
	for more {
		next := recall{done: make(chan struct{})}
		select {
		case next = <-n.recalls:
		default:
		}
		body, _ := rpc.Marshal(next.named) // a round of names always encodes
		n.stream.write(frame{kind: kindRecall, body: body}, false)
		more = n.awaitRound()
		close(next.done)
	}
}

// awaitRound waits until the sessions of the next round are held, and reports whether another may follow.
func (n *holder) awaitRound() bool {
	select {
	case r := <-n.rounds:
		for _, s := range r.sessions {
			if !n.host.await(s.resumed) {
				return false
			}
		}
		return !r.last
	case <-n.expelled:
	case <-n.host.ctx.Done():
	}
	return false
}

// resumeAll opens the Host after each node's first round, and ends the recovery after their last.
func (h *Host) resumeAll(nodes []*holder) {
	for _, n := range nodes {
		h.spawn(n.resumeAll)
	}
	for _, n := range nodes {
		if !h.await(n.ready) {
			return
		}
	}
	close(h.open)
	opened := time.Since(h.began)
	for _, n := range nodes {
		if !h.await(n.resumed) {
			return
		}
	}
	if h.failed(h.cfg.Store.EndResuming(h.ctx)) {
		return
	}
	close(h.resumed)
	h.recalled.Clear()
	h.cfg.Log.Info("all sessions are resumed", "serving_after", opened, "took", time.Since(h.began))
}

// recallSubscribers returns when no node defers a session that subscribes to a message.
func (h *Host) recallSubscribers(m *engine.Message) error {
	if isClosed(h.resumed) {
		return nil
	}
	t := h.tenantOf(m.Org)
	unknown := slices.DeleteFunc(h.cfg.Store.Matching(m), func(id engine.SessionID) bool {
		_, asked := h.recalled.Load(id)
		return asked || t.hasResumed(id)
	})
	for named := range slices.Chunk(unknown, roundSize) {
		if !h.recall(named) {
			return errMoved
		}
	}
	return nil
}

// awaitRivals returns when all sessions that matter to a new claim are resumed. It reports false if the Host has stopped.
// A further part of a connected session, which a publisher may wait for, has no will and counts against no limit.
func (h *Host) awaitRivals(k engine.Claim) bool {
	if k.Part.Role == engine.Member && k.Bounds == nil && !isClosed(h.resumed) {
		return h.recall([]engine.SessionID{k.ID})
	}
	return h.await(h.resumed)
}

// hasResumed reports whether a session is held again, with its rights and its place in the queue.
func (t *tenant) hasResumed(id engine.SessionID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[id]
	return s != nil && isClosed(s.resumed)
}

// recall asks all nodes for sessions. It reports false if the Host has stopped.
func (h *Host) recall(named []engine.SessionID) bool {
	var asked []recall
	for _, n := range h.allHolders() {
		r := recall{named: named, done: make(chan struct{})}
		select {
		case n.recalls <- r:
			asked = append(asked, r)
		case <-n.resumed:
		case <-h.ctx.Done():
		}
	}
	for _, r := range asked {
		h.await(r.done)
	}
	if h.ctx.Err() != nil {
		return false
	}
	for _, id := range named {
		h.recalled.Store(id, nil)
	}
	return true
}

// await waits until an event has happened. It reports false if the Host has stopped.
func (h *Host) await(event <-chan struct{}) bool {
	select {
	case <-event:
	case <-h.ctx.Done():
	}
	return h.ctx.Err() == nil
}

func isClosed(event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	default:
		return false
	}
}
