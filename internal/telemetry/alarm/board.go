package alarm

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/iam/devices"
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

	version    atomic.Uint64 // rises when borrowers have something to learn
	setAside   sync.Map      // the sources whose watches are to be dropped
	standing   standingCache
	upkeep     upkeep
	dispatcher dispatcher
	catchingUp atomic.Bool  // a worker ticks it until it is no longer behind
	paused     atomic.Bool  // see Pause
	ticked     atomic.Int64 // when a tick last succeeded, in Unix milliseconds; 0: it had no rules then

	mu       sync.Mutex            // guards the fields below, and is held while changes are stored
	loaded   bool                  // rules has the stored rules
	rules    map[string][]*running // by channel; nil: everything is to be rebuilt
	labelled []string              // the channels that have got parts since the rules were loaded
	inFlight []tsdb.Reading        // they have been judged, but may not be in the history yet
	settings history.Settings
	coverage coverage
	unsaved  bool // the checkpoint must be written before anything else happens
	saved    time.Time
	storming bool               // alarm_storm may have rows
	behind   bool               // the last tick has left work for the next
	cleanups map[string]cleanup // by rule
	late     lateNotes          // that are not stored yet
	hasLate  bool               // alarm_late may have rows
	lenders  []*lender
	lastID   uint64 // of a running rule
}

// A running rule has a watch for each source.
type running struct {
	Rule
	board   *board
	id      uint64 // by which borrowers know it
	watches watchTable
	loading bool     // some sources in the history may have no watch yet
	due     []string // sources whose silence or delay may have run out

	// These serve rules with a group or a condition on devices.
	members  *devices.Matcher // nil until it is loaded
	recheck  []string         // sources that left before members knew
	stopped  bool             // its group or a device is gone, and the alert for that is raised
	unlisted bool             // members has been too large to send, so borrowers ask about each source once

	// These are what the checkpoint lacks.
	started map[string]bool // sources with a new pending violation
	ended   []string        // sources whose stored violation has ended

	bursts      map[string]*burst    // by contact
	countLimits map[string]time.Time // by contact: when its bundle is sent at the latest
	recent      map[string]time.Time // when sources last raised an alarm with an alert of its own
}

// A change is a transition of one rule for one source.
type change struct {
	rule   *running
	source string
	transition
	byEvent bool       // a new reading caused it
	reason  string     // why it clears, if no reading clears it
	past    *excursion // set if the alarm is over already
	at      int64      // its stamp, once it is being stored

	display *history.Display // set by apply; nil if the channel has none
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

// put stores a watch, and notes what the checkpoint lacks. since is its pendingSince before the change.
func (r *running) put(source string, w *watch, since int64) {
	if w.checkpointed && (w.pendingSince == 0 || w.pendingSince > since) {
		w.checkpointed = false
		r.ended = append(r.ended, source) // or a restart would continue a delay that has ended
	}
	if w.pendingSince == 0 {
		delete(r.started, source)
	} else if !w.checkpointed {
		r.started[source] = true
	}
	r.watches.put(&r.Rule, source, w)
}

// drop ends the watch of a rule for a source, and appends the clearing of its alarm.
func (r *running) drop(changes []change, source, reason string) []change {
	r.recall(source, false)
	return r.dropUnlent(changes, source, reason)
}

// dropUnlent is drop for a watch that no borrower can have.
func (r *running) dropUnlent(changes []change, source, reason string) []change {
	w, _ := r.watches.get(source)
	r.watches.remove(source)
	delete(r.started, source)
	if w.checkpointed {
		r.ended = append(r.ended, source)
	}
	if !w.firing || w.deferred {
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
func (s *Service) Reload(org auth.OrgID) {
	b := s.board(org)
	b.stale.Store(true)
	b.version.Add(1)
	b.standing.reset()
}

// withBoard runs fn with an organisation's board, locked and up to date. After an error the
// board starts again from what is stored.
func (s *Service) withBoard(ctx context.Context, org auth.OrgID, fn func(context.Context, *board) error) (err error) {
	ctx = store.ForOrg(ctx, string(org))
	b := s.board(org)
	b.mu.Lock()
	defer b.mu.Unlock()
	defer func() {
		if err != nil {
			b.rules, b.late = nil, lateNotes{}
			b.version.Add(1)
			b.standing.reset() // a commit may have succeeded without an answer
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
	if err := s.deleteEnded(ctx, b); err != nil {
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
		if added := withoutParts(readings, b.rules); added != nil {
			if err := s.addParts(ctx, b, added); err != nil {
				return err
			}
		}
		var changes []change
		unwatched := map[*running][]tsdb.Reading{}
		for series := range b.watched(readings) {
			source := series[0].Source
			for _, r := range b.rules[series[0].Channel] {
				if w, found := r.watches.get(source); found {
					changes = b.observe(changes, r, &w, series)
				} else if r.selects(source, r.members) {
					unwatched[r] = append(unwatched[r], series...)
				}
			}
		}
		for r, first := range unwatched {
			more, err := s.observeFirst(ctx, b, r, first)
			if err != nil {
				return err
			}
			changes = append(changes, more...)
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
func (b *board) observe(changes []change, r *running, w *watch, readings []tsdb.Reading) []change {
	source := readings[0].Source
	for event := range events(readings) {
		if slices.ContainsFunc(event, hasEnded) {
			r.put(source, w, w.pendingSince) // a watch that is being restored is not in the table yet
			changes, *w = r.drop(changes, source, reasonContinued), watch{}
			continue
		}
		if slices.ContainsFunc(event, isText) && r.ignoresTexts(source, w) {
			event = slices.DeleteFunc(slices.Clone(event), isText)
		}
		if len(event) == 0 {
			continue
		}
		since := w.pendingSince
		for _, t := range b.observeEvent(r, w, event) {
			c := change{rule: r, source: source, transition: t, byEvent: true}
			if t.crossed && !t.firing {
				c.reason = reasonCrossed
			}
			changes = append(changes, c)
		}
		r.put(source, w, since)
	}
	return changes
}

// tick raises the alarms that depend on time, and keeps the board current.
func (s *Service) tick(ctx context.Context, b *board) error {
	b.behind = false
	if b.coverage.until > s.now().UnixMilli()+clockSlack {
		// The server's clock was set back, so every new reading would look old.
		return s.DB.Update(ctx, func(tx *store.Tx) error { return s.Reconfigured(ctx, tx, b.org) })
	}
	if err := s.notifyStorms(ctx, b); err != nil {
		return err
	}
	through := s.followRecorder(b)
	b.coverage.until = max(b.coverage.until, through)
	every := b.checkpointEvery()
	if every > 0 || b.hasLate {
		s.History.Poll(b.org)
	}
	if every == 0 || through == 0 {
		return nil
	}
	if s.now().Sub(b.saved) >= every && b.isTiming() {
		b.unsaved = true
	}
	var changes []change
	for r := range b.all {
		cutoff, ok := b.coverage.cutoff(r.wait().Milliseconds())
		if r.wait() == 0 || !ok {
			continue
		}
		if len(r.due) == 0 {
			r.due = r.watches.due(&r.Rule, cutoff)
		}
		changes = r.tick(changes, cutoff, max(s.batch-len(changes), 1))
		b.behind = b.behind || len(r.due) > 0
	}
	return s.apply(ctx, b.org, changes)
}

// tick appends the alarms of up to limit sources that are due.
func (r *running) tick(changes []change, cutoff int64, limit int) []change {
	n := min(limit, len(r.due))
	for _, source := range r.due[:n] {
		w, found := r.watches.get(source)
		if !found {
			continue
		}
		if t, raised := w.tick(&r.Rule, cutoff); raised {
			changes = append(changes, change{rule: r, source: source, transition: t})
		}
		r.put(source, &w, w.pendingSince)
	}
	r.due = r.due[n:]
	return changes
}
