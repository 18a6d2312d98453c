package plant

import (
	"context"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/edge/localmqtt"
	"github.com/keepmq/keepmq/internal/edge/modbus"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// A Commit stores the events of an MQTT source together with the marks of its session. With
// durable, it returns nil only once they are on disk, and gives up only if ctx has ended.
type Commit func(ctx context.Context, events []Event, marks []localmqtt.Mark, durable bool) error

// A Runner runs one plant after the other, and restarts only the sources that differ between them.
// One goroutine calls its methods.
type Runner struct {
	sessions *localmqtt.Sessions
	commit   Commit

	boards []*board // that run
	buses  map[string]*modbus.Bus
}

// NewRunner returns a runner without a plant.
func NewRunner(files Files, sessions localmqtt.Config, commit Commit) *Runner {
	sessions.Credentials = files.load
	return &Runner{sessions: localmqtt.NewSessions(sessions), commit: commit}
}

// Start makes p the plant that runs, until ctx ends or the next Start. Nobody else may use p before it returns.
//
// If p is on trial, fallback is the version to which it may be rolled back: see standby.go. Start p's
// version again without one when the trial has passed.
func (r *Runner) Start(ctx context.Context, p *Plant, fallback *Plant) {
	hidden := p.addStandby(fallback)
	var boards, fresh []*board
	for i, b := range slices.Concat(p.boards, hidden) {
		k := slices.IndexFunc(r.boards, b.sameAs)
		if k < 0 {
			boards, fresh = append(boards, b), append(fresh, b)
			continue
		}
		running := r.boards[k]
		running.useNames(b.names)
		boards = append(boards, running)
		if i < len(p.boards) {
			p.boards[i] = running
		}
	}
	ended := slices.DeleteFunc(slices.Clone(r.boards), func(b *board) bool { return slices.Contains(boards, b) })
	r.boards = boards

	// Stopping a machine's source may take seconds, for which no message should have to wait.
	stopBoards(withProtocol(ended, false))
	r.shareBuses(p)
	for _, b := range withProtocol(fresh, false) {
		if b.source.Modbus() {
			b.read = (&modbus.Poller{Bus: p.buses[b.source.Target], Source: b.source}).Run
		}
		b.start(ctx)
	}
	stopBoards(withProtocol(ended, true))
	r.startSubscribers(ctx, fresh, withProtocol(ended, true))
}

// withProtocol returns the boards of MQTT sources, or all others.
func withProtocol(boards []*board, mqtt bool) []*board {
	return slices.DeleteFunc(slices.Clone(boards), func(b *board) bool { return b.source.MQTT() != mqtt })
}

// shareBuses gives p the open buses that it can use, and closes the others.
func (r *Runner) shareBuses(p *Plant) {
	for target, bus := range r.buses {
		if slices.ContainsFunc(p.boards, func(b *board) bool { return bus.Serves(&b.source) }) {
			p.buses[target] = bus
		} else {
			bus.Close()
		}
	}
	r.buses = p.buses
}

// startSubscribers starts the MQTT sources among the fresh boards. Each resumes where its last version has stopped.
func (r *Runner) startSubscribers(ctx context.Context, fresh, ended []*board) {
	subscribers := withProtocol(r.boards, true)
	var sources []*plan.Source
	for _, b := range subscribers {
		sources = append(sources, &b.source)
	}
	for i, session := range r.sessions.Assign(ctx, sources) {
		b := subscribers[i]
		if !slices.Contains(fresh, b) {
			continue
		}
		if k := slices.IndexFunc(ended, func(old *board) bool { return old.source.Name == b.source.Name }); k >= 0 {
			b.inherit(ended[k])
		}
		b.subscribe(ctx, session, r.commit)
		b.start(ctx)
	}
}

// EndUnusedSessions ends the sessions at local brokers that the running plant does not need, in the
// background. Call it only for a plant that will not be rolled back.
func (r *Runner) EndUnusedSessions(ctx context.Context) { r.sessions.EndUnused(ctx) }

// Stop stops all sources. Their brokers keep the sessions.
func (r *Runner) Stop(ctx context.Context) {
	stopBoards(r.boards)
	r.sessions.Close(ctx)
	for _, bus := range r.buses {
		bus.Close()
	}
	r.boards, r.buses = nil, nil
}

// start runs the board until ctx ends or stop is called.
func (b *board) start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { b.run(ctx) })
	b.stop = func() {
		cancel()
		running.Wait()
	}
}

func stopBoards(boards []*board) {
	var stopping sync.WaitGroup
	for _, b := range boards {
		stopping.Go(b.stop)
	}
	stopping.Wait()
}

// sameAs reports whether a running board is equivalent to b.
func (b *board) sameAs(running *board) bool {
	if b.standby == nil || running.standby == nil {
		return b.standby == running.standby && b.source.Equal(&running.source)
	}
	return b.source.Equal(&running.source) && b.standby.source.Equal(&running.standby.source)
}

// useNames moves the board's members to the channels of another configuration. A member is removed if
// that configuration has given its name to a point, or has no room for it.
func (b *board) useNames(names *channelNames) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.names = names
	for i := range b.points {
		p := &b.points[i]
		p.members = slices.DeleteFunc(p.members, func(c *channel) bool {
			if names.claim(b.source.Channel(c.name)) == "" {
				return false
			}
			delete(p.byMember, c.name[len(p.own.name):])
			return true
		})
	}
}
