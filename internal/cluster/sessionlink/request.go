package sessionlink

import (
	"bytes"
	"context"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A request is a frame that waits for its answer. It is kept, because the next leader may need it.
type request struct {
	frame
	chunk      uint64 // of the stream that it was last written to
	atMostOnce bool
	window     *rpc.Window // that its body counts for; nil: none

	// apply, if not nil, updates the session with a result. It runs with the group's lock held, so
	// that a resumption has either the request or its effect. An error is that of a malformed result.
	apply func(result []byte) error
	done  func(error) // may be nil
}

// finish reports the outcome. The group's lock is not held.
func (r *request) finish(err error) {
	if r.window != nil {
		r.window.Give(costOf(r.body))
	}
	if r.done != nil {
		r.done(err)
	}
}

// requests holds the unanswered requests, by number.
type requests struct {
	first uint64     // the lowest number that may be open
	open  []*request // from first on; nil: answered
}

func (q *requests) next() uint64 { return q.first + uint64(len(q.open)) }

func (q *requests) add(r *request) {
	r.number = q.next()
	q.open = append(q.open, r)
}

// take removes a request and returns it, or nil.
func (q *requests) take(number uint64) *request {
	if number < q.first || number >= q.next() {
		return nil
	}
	r := q.open[number-q.first]
	q.open[number-q.first] = nil
	for len(q.open) > 0 && q.open[0] == nil {
		q.open = q.open[1:]
		q.first++
	}
	return r
}

// send writes a request. mu is held, and there is a stream.
func (g *group) send(r *request) {
	g.requests.add(r)
	r.chunk = g.stream.write(r.frame, false)
}

// fill makes r the publication of a message, after what is in scratch. mu is held.
func (g *group) fill(r *request, w *rpc.Window, m *engine.Message, packetID uint16, owner auth.Principal) {
	g.scratch = appendPublication(g.scratch, g.requests.first, packetID, m, owner)
	r.body, r.window, r.atMostOnce = bytes.Clone(g.scratch), w, m.QoS == 0
	if cap(g.scratch) > chunkSize {
		g.scratch = nil
	}
	w.Take(costOf(r.body))
}

// post publishes a message of a sender without a session.
func (g *group) post(ctx context.Context, m *engine.Message, done func(error)) {
	r, w := &request{frame: frame{kind: kindPost}, done: done}, g.windowOf(m.Org)
	if err := w.Await(ctx, nil); err != nil {
		r.finish(err)
		return
	}
	g.mu.Lock()
	err := g.awaitLink(ctx)
	if err == nil {
		g.scratch = appendBytes(g.scratch[:0], m.PartitionID())
		g.fill(r, w, m, 0, auth.Principal{Org: m.Org})
		g.send(r)
	}
	g.mu.Unlock()
	if err != nil {
		r.finish(err)
	}
}

// sync waits until the engine has been given the publications of an organisation that were sent so far.
func (g *group) sync(ctx context.Context, id engine.PartitionID) error {
	org, _ := id.Split()
	done := make(chan error, 1)
	g.mu.Lock()
	if g.stream == nil || g.windowOf(org).IsEmpty() {
		g.mu.Unlock()
		return nil
	}
	g.send(&request{frame: frame{kind: kindSync, body: appendBytes(nil, org)}, done: func(err error) { done <- err }})
	g.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// costOf estimates the memory that a waiting publication takes.
func costOf(body []byte) int { return len(body) + 256 }

// windowOf returns the window of an organisation's publications.
func (g *group) windowOf(org auth.OrgID) *rpc.Window {
	w, ok := g.windows.Load(org)
	if !ok {
		w, _ = g.windows.LoadOrStore(org, new(rpc.Window))
	}
	return w.(*rpc.Window)
}
