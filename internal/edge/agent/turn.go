package agent

import (
	"slices"
)

// After an outage the uplink takes turns: the newest readings, then some of the backlog,
// and so on. A turn begins only when the last is complete and its own bounds are on disk.
// So one range of numbers is under way at any time, packet ids cannot collide, and a
// crash within a turn is the same as a crash without turns.
const (
	freshReadings = 16   // that go first on a new connection
	backlogTurn   = 64   // readings in a turn, at most
	maxLag        = 1024 // new readings beyond this become backlog too
	maxOwed       = 512  // ranges in a position
)

// A span is the numbers above After, up to and including Until.
type span struct {
	After uint64 `json:"after"`
	Until uint64 `json:"until"`
}

// A turn bounds the range of readings that follows a position, and lists the other unsent readings. It is immutable.
type turn struct {
	Until uint64 `json:"until"`
	Owed  []span `json:"owed"` // the backlog, oldest first
	Head  uint64 `json:"head"` // no reading above it has been sent
}

// reach returns the last number that may be under way.
func (p position) reach() uint64 {
	if p.Turn != nil {
		return min(p.Completed+window, p.Turn.Until)
	}
	return p.Completed + window
}

// floor returns the number up to which the server has every reading.
func (p position) floor() uint64 {
	if p.Turn != nil && len(p.Turn.Owed) > 0 {
		return min(p.Completed, p.Turn.Owed[0].After)
	}
	return p.Completed
}

// owes counts the readings from first to last that are not completed.
func (p position) owes(first, last uint64) (n uint64) {
	within := func(s span) uint64 {
		after := max(s.After, first-1)
		return max(min(s.Until, last), after) - after
	}
	if p.Turn == nil {
		return within(span{p.Completed, last})
	}
	for _, s := range p.Turn.Owed {
		n += within(s)
	}
	return n + within(span{p.Completed, p.Turn.Until}) + within(span{p.Turn.Head, last})
}

// fence ends the current range at the last reading that may have been sent, so that
// newer ones can overtake those behind it.
func (u *uplink) fence() error {
	p := u.position
	if p.Turn != nil || !u.liveFirst() {
		return nil
	}
	until := slices.Max(append([]uint64{u.sent, p.Completed}, p.Received...))
	p.Turn = &turn{Until: until, Head: until}
	if err := u.spool.savePosition(p); err != nil {
		return err
	}
	u.position = p
	return nil
}

// takeTurn begins the next turn if the current one is complete.
func (f *flow) takeTurn() error {
	if f.spool.nextSeq() > f.next+maxLag {
		if err := f.fence(); err != nil {
			return err
		}
	}
	for f.position.Turn != nil && f.open() == 0 {
		first, ok, err := f.spool.after(f.next - 1)
		if err != nil || ok && first <= f.position.Turn.Until {
			return err
		}
		p, err := f.nextTurn(*f.position.Turn)
		if err == nil {
			err = f.spool.savePosition(p)
		}
		if err != nil {
			return err
		}
		f.position, f.sent, f.next, f.all, f.dirty = p, p.Completed, p.Completed+1, nil, false
	}
	return nil
}

func (f *flow) nextTurn(t turn) (position, error) {
	last, lag := f.spool.nextSeq()-1, uint64(maxLag)
	if !f.turned {
		f.turned, lag = true, backlogTurn
	}
	t.Owed = slices.Clone(t.Owed)
	if f.liveFirst() && last > t.Head+lag && len(t.Owed) < maxOwed {
		t.Owed, t.Head = append(t.Owed, span{t.Head, last - freshReadings}), last-freshReadings
	}
	if f.live = !f.live && f.liveFirst() && last > t.Head && len(t.Owed) > 0; f.live {
		until := min(last, t.Head+maxLag)
		return position{Completed: t.Head, Turn: &turn{until, t.Owed, until}}, nil
	}
	for ; len(t.Owed) > 0; t.Owed = t.Owed[1:] {
		s := &t.Owed[0]
		first, ok, err := f.spool.after(s.After) // the oldest may have been dropped
		if err != nil {
			return position{}, err
		}
		if ok && first <= s.Until {
			t.Until = min(s.Until, first-1+uint64(min(f.limit, backlogTurn)))
			s.After = t.Until
			return position{Completed: first - 1, Turn: &t}, nil
		}
	}
	return position{Completed: t.Head}, nil
}
