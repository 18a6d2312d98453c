package usage

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Moment is what an organisation uses now.
type Moment struct {
	At          time.Time
	Connections int64
	In, Out     float64 // messages a second from its clients, and to them
	Stored      int64   // bytes that are kept for clients
	// Half and Most are in which time a half and 99 of 100 times messages were brought
	// to disk, of everybody; 0: none was.
	Half, Most time.Duration
}

// freshFor is how long a Moment is good for at least: so many people may watch, the
// organisation is counted once.
const freshFor = time.Second

// recent is the last Moment of an organisation, and what the next is made from.
type recent struct {
	mu       sync.Mutex // guards what is below
	moment   Moment
	counters Counters
	synced   engine.Tally
	until    time.Time // the moment is good
}

// Present returns what an organisation uses now. Rates are those since it was asked for
// last, and 0 when nobody has for a while.
func (s *Service) Present(ctx context.Context, a iam.Actor, org auth.OrgID) (Moment, error) {
	if _, _, err := s.Devices.Reach(ctx, a, org, rbac.LimitRead, rbac.WholeOrg); err != nil {
		return Moment{}, err
	}
	s.mu.Lock()
	r := s.recent[org]
	if r == nil {
		r = &recent{}
		s.recent[org] = r
	}
	s.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	now := s.Now()
	if now.Before(r.until) {
		return r.moment, nil
	}
	c, synced := s.One(org), s.Synced()
	// Who has a million connections is not counted all the time.
	took := s.Now().Sub(now)
	r.until = now.Add(max(freshFor, 20*took))
	m := Moment{At: now, Connections: c.Connections, Stored: c.Stored}
	if past := now.Sub(r.moment.At).Seconds(); past < step.Seconds() {
		m.In, m.Out = float64(max(c.In-r.counters.In, 0))/past, float64(max(c.Out-r.counters.Out, 0))/past
		m.Half, m.Most = synced.Within(r.synced, 50), synced.Within(r.synced, 99)
	}
	r.moment, r.counters, r.synced = m, c, synced
	return m, nil
}

// forget lets go of organisations at which nobody looks.
func (s *Service) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for org, r := range s.recent {
		if r.mu.TryLock() {
			if s.Now().Sub(r.moment.At) > step {
				delete(s.recent, org)
			}
			r.mu.Unlock()
		}
	}
}
