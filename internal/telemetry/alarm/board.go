package alarm

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A board is the running rules of one organisation. All of it can be rebuilt from the
// stored alarms, the checkpoint, and each channel's last reading.
type board struct {
	org   auth.OrgID
	stale atomic.Bool // everything is to be rebuilt

	setAside sync.Map // the sources whose watches are to be dropped

	mu        sync.Mutex            // guards the fields below, and is held while changes are stored
	loaded    bool                  // rules has the stored rules
	rules     map[string][]*running // by channel; nil: everything is to be rebuilt
	inFlight  []tsdb.Reading        // they have been judged, but may not be in the history yet
	settings  history.Settings
	coverage  coverage
	unsaved   bool // the checkpoint must be written before anything else happens
	saved     time.Time
	refreshed time.Time // the members of groups
	tidied    time.Time // the alarms of deleted devices
}

// A running rule has a watch for each source.
type running struct {
	Rule
	watches map[string]*watch
	members map[string]bool // of its group
}

// A change is a transition of one rule for one source.
type change struct {
	rule   *running
	source string
	transition
	byEvent bool   // a new reading caused it
	reason  string // why it clears, if no reading clears it
}

// all iterates over the rules.
func (b *board) all(yield func(*running) bool) {
	for _, rules := range b.rules {
		for _, r := range rules {
			if !yield(r) {
				return
			}
		}
	}
}

// selects reports whether a source is the rule's device, of its type, or among the members of its group.
func (r Rule) selects(source string, members map[string]bool) bool {
	switch {
	case r.Source != "":
		return source == r.Source
	case r.Type != "":
		return strings.HasPrefix(source, r.Type+":")
	case r.Group != "":
		return members[source]
	}
	return true
}

// watchOf returns the watch of a rule for a source, or nil if the rule does not apply to it.
func (b *board) watchOf(r *running, source string) *watch {
	w := r.watches[source]
	if w == nil && r.selects(source, r.members) && len(r.watches) < tsdb.MaxPerOrg && b.settings.Covers(source) {
		w = &watch{}
		r.watches[source] = w
	}
	return w
}

// drop ends the watch of a rule for a source, and appends the clearing of its alarm.
func (r *running) drop(changes []change, source, reason string) []change {
	w := r.watches[source]
	delete(r.watches, source)
	if w == nil || !w.firing {
		return changes
	}
	return append(changes, change{rule: r, source: source, reason: reason})
}

func (s *Service) board(org auth.OrgID) *board {
	b, found := s.boards.Load(org)
	if !found {
		b, _ = s.boards.LoadOrStore(org, &board{org: org})
	}
	return b.(*board)
}

// Reload has an organisation's rules and alarms read again, as after a restore.
func (s *Service) Reload(org auth.OrgID) { s.board(org).stale.Store(true) }

// withBoard runs fn with an organisation's board, locked and up to date. After an error the
// board starts again from what is stored.
func (s *Service) withBoard(ctx context.Context, org auth.OrgID, fn func(context.Context, *board) error) (err error) {
	ctx = store.ForOrg(ctx, string(org))
	b := s.board(org)
	b.mu.Lock()
	defer b.mu.Unlock()
	defer func() {
		if err != nil {
			b.rules = nil
		}
	}()
	b.dropSetAside(s.now().UnixMilli())
	if b.stale.Swap(false) {
		b.rules = nil
	}
	if b.rules == nil || !b.loaded {
		if err := s.load(ctx, b); err != nil {
			return err
		}
	}
	s.followRecorder(b)
	if err := fn(ctx, b); err != nil {
		return err
	}
	if !b.unsaved {
		return nil
	}
	b.unsaved, b.saved = false, s.now()
	return s.writeCheckpoint(ctx, b)
}

// followRecorder notes in the board's coverage if the recorder has missed events. It returns
// how far the recorder has come, or 0 if it is off or still works on what queued before its start.
func (s *Service) followRecorder(b *board) (through int64) {
	p, running := s.progress(b.org)
	if !running {
		return 0
	}
	// Times in the future are from before the server's clock was set back.
	now, since := s.now().UnixMilli(), int64(0)
	for _, t := range []int64{p.Since, s.resumed.Load()} {
		if t <= now {
			since = max(since, t)
		}
	}
	b.coverage.resume(since)
	if p.Through < since {
		return 0
	}
	return min(p.Through, now)
}

// Observe applies an organisation's rules to the readings of new events.
func (s *Service) Observe(ctx context.Context, org auth.OrgID, readings []tsdb.Reading) error {
	return s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
		var changes []change
		for series := range b.watched(readings) {
			for _, r := range b.rules[series[0].Channel] {
				changes = b.observe(changes, r, series[0].Source, series)
			}
		}
		if err := s.apply(ctx, org, changes); err != nil {
			return err
		}
		b.inFlight = readings
		return nil
	})
}

// Stored implements history.Watcher.
func (s *Service) Stored(org auth.OrgID, err error) {
	b := s.board(org)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inFlight = nil
	if err != nil {
		b.stale.Store(true) // the readings come again, as after a crash
	}
}

// observe appends the changes that one source's readings cause for a rule.
func (b *board) observe(changes []change, r *running, source string, readings []tsdb.Reading) []change {
	w := b.watchOf(r, source)
	if w == nil {
		return changes
	}
	for len(readings) > 0 {
		n := 1
		for n < len(readings) && readings[n].Arrived == readings[0].Arrived {
			n++
		}
		since := w.pendingSince
		for _, t := range w.observe(&r.Rule, readings[:n], &b.coverage) {
			changes = append(changes, change{rule: r, source: source, transition: t, byEvent: true})
		}
		if w.checkpointed && (w.pendingSince == 0 || w.pendingSince > since) {
			b.unsaved = true // or a restart would continue a delay that has ended
		}
		readings = readings[n:]
	}
	return changes
}

// tick raises the alarms that depend on time, and keeps the board current.
func (s *Service) tick(ctx context.Context, b *board) error {
	if b.coverage.until > s.now().UnixMilli()+clockSlack {
		// The server's clock was set back, so every new reading would look old.
		return s.DB.Update(ctx, func(tx *store.Tx) error { return s.Reconfigured(ctx, tx, b.org) })
	}
	if s.now().Sub(b.refreshed) >= refreshEvery {
		if err := s.refresh(ctx, b); err != nil {
			return err
		}
	}
	through := s.followRecorder(b)
	b.coverage.until = max(b.coverage.until, through)
	every := b.checkpointEvery()
	if every == 0 {
		return nil
	}
	s.History.Poll(b.org)
	if through == 0 {
		return nil
	}
	if s.now().Sub(b.saved) >= every {
		b.unsaved = true
	}
	var changes []change
	for r := range b.all {
		cutoff, ok := b.coverage.cutoff(r.wait().Milliseconds())
		if r.wait() == 0 || !ok {
			continue
		}
		for source, w := range r.watches {
			if t, raised := w.tick(&r.Rule, cutoff); raised {
				changes = append(changes, change{rule: r, source: source, transition: t})
				b.unsaved = b.unsaved || w.checkpointed
			}
		}
	}
	return s.apply(ctx, b.org, changes)
}
