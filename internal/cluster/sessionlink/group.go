package sessionlink

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

var errNoLink = errs.E(errs.Unavailable, "the message store cannot be reached; try again")

// A group is a Client's part in one group: its sessions there, and their link to the leader.
type group struct {
	stopping atomic.Bool               // see Client.SetStopping
	shedAt   atomic.Pointer[time.Time] // see Client.NoteShedding

	cfg     *ClientConfig
	number  int
	windows sync.Map // auth.OrgID → *rpc.Window
	inbox   inbox    // of the goroutine that reads the link

	mu            sync.Mutex // guards the fields below, and the sessions
	attached      attachment // zero: there are no sessions
	stream        *stream    // to the Host in attached
	retired       bool       // that Host has sent kindRetired
	sessions      map[uint64]*session
	deferred      map[engine.SessionID]*session          // those that the Host has not been given yet
	deferredClean map[auth.OrgID]*topic.Tree[[]*session] // the clean subscribers that are or were among them
	repeats       uint64                                 // the latest request that an earlier Host may have had
	handles       uint64                                 // the latest
	requests      requests
	limits        map[auth.OrgID]quota.Limits
	scratch       []byte

	downSince time.Time     // zero: there is a link
	loaded    uint64        // the highest ClientConfig.Loaded since then
	loadedAt  time.Time     // when that last grew
	failure   error         // of the latest attempt to get a link
	failures  int           // counts the attempts that failed
	changed   chan struct{} // closed and replaced after each attempt
}

func newGroup(cfg *ClientConfig, number int) *group {
	return &group{
		cfg: cfg, number: number, sessions: map[uint64]*session{}, limits: map[auth.OrgID]quota.Limits{},
		requests: requests{first: 1}, downSince: time.Now(), failure: errNoLink, changed: make(chan struct{}),
	}
}

// run keeps a link until ctx ends.
func (g *group) run(ctx context.Context) {
	for {
		nc, err := g.cfg.Dial(ctx, g.number)
		if err == nil {
			g.serve(ctx, nc)
		} else {
			reason := cmp.Or(errs.Message(err), errs.Message(errNoLink))
			g.noteFailure(errs.Wrap(errs.Unavailable, err, reason))
		}
		if g.isStalled() {
			g.loseAll(errExpelled)
		}
		if !sleep.For(ctx, retryPause) {
			g.noteFailure(errStopped)
			g.loseAll(errStopped)
			return
		}
	}
}

// serve attaches to the Host on nc, and exchanges frames until the link ends.
func (g *group) serve(ctx context.Context, nc net.Conn) {
	var current atomic.Pointer[stream]
	var malformed atomic.Bool
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mux rpc.Mux
	noteChunk.Handle(&mux, func(c chunk) {
		if s := current.Load(); s != nil && !malformed.Load() && s.receive(c, g.receive) != nil {
			malformed.Store(true)
			cancel()
		}
	})
	link := rpc.Open(nc, &mux)
	g.mu.Lock()
	before := g.attached
	g.mu.Unlock()
	now, err := callAttach.Call(ctx, link, before)
	if err == nil {
		if now.Token != before.Token {
			g.loseAll(errExpelled)
		}
		current.Store(g.attach(now))
		err = current.Load().send(ctx, link, g.sendsClientsAway)
	}
	g.detach()
	_ = link.Close() // never fails
	link.Wait()
	g.cfg.Log.Debug("the link to a group's leader has ended", "group", g.number+1, "err", err)
	if malformed.Load() {
		g.cfg.Log.Error("the leader of a group sent a malformed frame", "group", g.number+1)
		g.loseAll(errExpelled)
	}
}

// attach returns the stream to a Host. If that is a new one, the sessions are resumed there first.
func (g *group) attach(now attachment) *stream {
	g.mu.Lock()
	old := g.stream
	var dropped []*request
	if now != g.attached {
		g.attached, g.stream = now, newStream()
		dropped = g.resume(old)
		g.retired = false
	}
	g.downSince = time.Time{}
	g.announce()
	current := g.stream
	g.mu.Unlock()
	for _, r := range dropped {
		r.finish(errInFlight)
	}
	return current
}

// resume writes the state that the Host needs to a new stream, and then repeats the open requests.
// It returns the requests that must not be repeated. mu is held.
func (g *group) resume(old *stream) (dropped []*request) {
	g.inbox.failOver()
	for org, limits := range g.limits {
		g.writeValue(kindLimit, 0, limit{org, limits})
	}
	g.writeFirstRound()
	for _, r := range g.requests.open {
		switch {
		case r == nil: // it is answered
		case r.atMostOnce && !g.retired && old.wasTransmitted(r.chunk):
			dropped = append(dropped, r)
		default:
			g.resumeIfDeferred(g.sessions[r.handle])
			r.chunk = g.stream.write(r.frame, false)
		}
	}
	for _, r := range dropped {
		g.requests.take(r.number)
	}
	return dropped
}

// writeValue writes a frame that has no answer. mu is held, and there is a stream.
func (g *group) writeValue(kind byte, handle uint64, value any) {
	body, err := rpc.Marshal(value)
	if err != nil { // only beyond the size of the largest MQTT packet
		g.cfg.Log.Error("cannot send a session to the leader of its group", "err", err)
		return
	}
	g.stream.write(frame{kind: kind, handle: handle, body: body}, false)
}

func (g *group) detach() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.downSince.IsZero() {
		g.downSince, g.failure = time.Now(), errNoLink
		g.loaded = 0
	}
}

func (g *group) noteFailure(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failure = err
	g.failures++
	g.announce()
}

// announce wakes those who wait for a link. mu is held.
func (g *group) announce() {
	close(g.changed)
	g.changed = make(chan struct{})
}

// unlinked returns nil while there is a link, and otherwise why not.
func (g *group) unlinked() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.downSince.IsZero() {
		return nil
	}
	return g.failure
}

// isStalled reports whether the sessions have waited too long for a link.
func (g *group) isStalled() bool {
	g.mu.Lock()
	since := g.downSince
	g.mu.Unlock()
	return !since.IsZero() && g.waitTimedOut(since)
}

// waitTimedOut reports whether a wait that started at began has timed out. The wait is extended while a new leader
// makes progress in loading the group. A leader that fails and starts again does not count as making progress.
func (g *group) waitTimedOut(began time.Time) bool {
	loaded := g.cfg.Loaded(g.number)
	g.mu.Lock()
	defer g.mu.Unlock()
	if loaded > g.loaded {
		g.loaded, g.loadedAt = loaded, time.Now()
	}
	return min(time.Since(began), time.Since(g.loadedAt)) > g.cfg.LeaderTimeout
}

// awaitLink waits for a link, or until the next attempt to get one has failed. mu is held.
func (g *group) awaitLink(ctx context.Context) error {
	failures := g.failures
	for !g.downSince.IsZero() {
		if g.failures != failures || g.failure == errStopped || ctx.Err() != nil {
			return g.failure
		}
		changed := g.changed
		g.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		g.mu.Lock()
	}
	return nil
}

// loseAll gives up the token, with all sessions and open requests. No link is being read.
func (g *group) loseAll(why error) {
	g.mu.Lock()
	sessions, open := g.sessions, g.requests.open
	g.attached, g.stream, g.inbox = attachment{}, nil, inbox{}
	g.deferred, g.deferredClean = nil, nil
	g.sessions, g.requests = map[uint64]*session{}, requests{first: g.requests.next()}
	g.mu.Unlock()
	if len(sessions) > 0 && why != errStopped {
		g.cfg.Log.Warn("this node was out of contact with the leader of a group for too long, and disconnects that group's clients",
			"group", g.number+1, "clients", len(sessions))
	}
	for _, s := range sessions {
		s.claim.Sink.Lost(why)
	}
	for _, r := range open {
		if r != nil {
			r.finish(why)
		}
	}
}

func (g *group) limit(org auth.OrgID, l quota.Limits) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limits[org] = l
	if g.stream != nil {
		g.writeValue(kindLimit, 0, limit{org, l})
	}
}
