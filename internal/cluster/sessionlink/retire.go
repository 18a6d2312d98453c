package sessionlink

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const retirePoll = 2 * time.Millisecond

// serveJobs carries out requests until the Host retires. The nodes repeat the others to the next leader.
func (h *Host) serveJobs(jobs []job) {
	if invariant.Enabled {
		for _, n := range h.allHolders() {
			invariant.Check(isClosed(n.ready), "requests are served before the first round of node %d", n.node)
		}
	}
	h.recallFor(jobs)
	h.serving.Add(1)
	defer h.serving.Add(-1)
	for _, j := range jobs {
		if h.retiring.Load() {
			return
		}
		j.session.serve(j.frame)
	}
}

// Retire prepares a planned Close. It stops carrying out requests, and waits until the nodes have all
// deliveries and answers so far, or ctx ends. A publication with QoS 0 is answered at once, so the nodes
// then know that they can send their unanswered QoS 0 publications to the next leader.
func (h *Host) Retire(ctx context.Context) {
	h.retiring.Store(true)
	for h.serving.Load() > 0 {
		if !sleep.For(ctx, retirePoll) {
			return
		}
	}
	if h.ctx.Err() != nil {
		return // a Host that has stopped withholds answers
	}
	var marks []mark
	for _, n := range h.allHolders() {
		marks = append(marks, mark{n, n.stream.write(frame{kind: kindRetired}, true)})
	}
	for _, m := range marks {
		for !m.met() && m.holder.hasLink() {
			if !sleep.For(ctx, retirePoll) {
				return
			}
		}
	}
}

func (n *holder) hasLink() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.link != nil
}
