package sessionlink

import (
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// This file is the Host's side of the rounds in resume.go.

// A round holds the frames that a Host has received up to a kindResumed.
type round struct {
	sessions []*held
	last     bool
}

// recallSize is how many needs one recall may have.
const recallSize = 2048

// A recall asks a node for sessions, which it may not have.
type recall struct {
	needs []need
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
		_, asked := n.host.recalled.Load(need{Session: r.Claim.ID})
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
// The nodes take turns with the rounds that nobody waits for, which bounds the work that competes with requests.
func (n *holder) resumeAll() {
	defer close(n.resumed)
	more := n.awaitRound()
	close(n.ready)
	for more {
		select {
		case next := <-n.recalls:
			more = n.serveRecall(next)
		case n.host.spareTurn <- struct{}{}:
			more = n.askForRound(nil)
			<-n.host.spareTurn
			if more {
				more = n.serveWaitingRecall()
			}
		}
	}
}

// serveWaitingRecall keeps a request from waiting for two spare rounds in a row. It reports whether more rounds may follow.
func (n *holder) serveWaitingRecall() bool {
	select {
	case next := <-n.recalls:
		return n.serveRecall(next)
	default:
		return true
	}
}

func (n *holder) serveRecall(r recall) (more bool) {
	defer close(r.done)
	return n.askForRound(r.needs)
}

// askForRound sends a kindRecall, and is otherwise awaitRound.
func (n *holder) askForRound(needs []need) bool {
	body, _ := rpc.Marshal(needs) // up to recallSize always encode
	n.stream.write(frame{kind: kindRecall, body: body}, false)
	return n.awaitRound()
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
	needs := map[need]struct{}{}
	h.addNeeds(needs, m)
	return h.recallAll(needs)
}

// recallFor recalls the sessions that several requests need in one step. Otherwise each would wait for its own round.
func (h *Host) recallFor(jobs []job) {
	if isClosed(h.resumed) {
		return
	}
	needs := map[need]struct{}{}
	for _, j := range jobs {
		if j.kind != kindPublish && j.kind != kindPost {
			continue
		}
		var m engine.Message
		if _, _, err := j.session.decodePublication(j.frame, &m); err == nil {
			h.addNeeds(needs, &m)
		}
	}
	_ = h.recallAll(needs) // each publication finds out for itself
}

// addNeeds adds the needs that must still be recalled from the nodes before a message is published.
func (h *Host) addNeeds(needs map[need]struct{}, m *engine.Message) {
	add := func(n need) {
		if _, asked := h.recalled.Load(n); !asked {
			needs[n] = struct{}{}
		}
	}
	t := h.tenantOf(m.Org)
	if t.recallsTopics.Load() {
		add(need{Org: m.Org, Topic: m.Topic})
	}
	for _, id := range h.cfg.Store.Matching(m) {
		if !t.hasResumed(id) {
			add(need{Session: id})
		}
	}
}

func (h *Host) recallAll(needs map[need]struct{}) error {
	for some := range slices.Chunk(slices.Collect(maps.Keys(needs)), recallSize) {
		if !h.recall(some) {
			return errMoved
		}
	}
	return nil
}

// awaitCompetingSessions returns when all sessions that matter to a new claim are resumed. It reports false if the Host has stopped.
// A further part of a connected session, which a publisher may wait for, has no will and counts against no limit.
func (h *Host) awaitCompetingSessions(k engine.Claim) bool {
	if k.Part.Role == engine.Member && k.Bounds == nil && !isClosed(h.resumed) {
		return h.recall([]need{{Session: k.ID}})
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
func (h *Host) recall(needs []need) bool {
	var asked []recall
	for _, n := range h.allHolders() {
		r := recall{needs: needs, done: make(chan struct{})}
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
	for _, n := range needs {
		h.recalled.Store(n, nil)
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
