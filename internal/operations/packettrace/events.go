package packettrace

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// events are the latest of one trace, for any number of readers.
type events struct {
	now  func() time.Time
	ends time.Time

	mu      sync.Mutex // guards the fields below
	all     []Event
	size    int
	seen    int64 // so many there were
	over    bool
	readers map[chan struct{}]bool
	known   map[knownReader]bool // those who are on the audit record
}

type knownReader struct {
	who      auth.Principal
	address  string
	payloads bool
}

func newEvents(now func() time.Time, ends time.Time) *events {
	return &events{now: now, ends: ends, readers: map[chan struct{}]bool{}, known: map[knownReader]bool{}}
}

// add adds e, and drops old ones for which there is no room any more.
func (v *events) add(e Event) {
	now := v.now()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.over || !now.Before(v.ends) {
		return
	}
	v.seen++
	e.Number, e.Time = v.seen, now
	v.all = append(v.all, e)
	v.size += e.size()
	for len(v.all) > MaxEvents || v.size > maxBytes {
		v.size -= v.all[0].size()
		v.all[0] = Event{}
		v.all = v.all[1:]
	}
	v.wakeLocked()
}

func (v *events) wakeLocked() {
	for r := range v.readers {
		select {
		case r <- struct{}{}:
		default:
		}
	}
}

// close ends the events, and returns how many there were.
func (v *events) close() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.over = true
	v.wakeLocked()
	return v.seen
}

// after returns those behind number n, and whether no more will follow.
func (v *events) after(n int64) (some []Event, over bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.all) > 0 {
		skip := max(0, n+1-v.all[0].Number)
		some = append(some, v.all[min(skip, int64(len(v.all))):]...)
	}
	return some, v.over
}

// A Reading is somebody who reads a trace. Close it.
type Reading struct {
	Trace
	events   *events
	more     chan struct{}
	last     int64
	payloads bool
}

// Read begins to read a trace, behind event number after. Who reads is put on the audit
// record, once for each address. Payloads are in it for who may see them.
func (s *Service) Read(ctx context.Context, a iam.Actor, org auth.OrgID, id string, after int64) (*Reading, error) {
	of, err := s.may(ctx, a, org, false)
	if err != nil {
		return nil, err
	}
	t, err := s.find(org, id)
	if err != nil {
		return nil, err
	}
	_, hidden := s.may(ctx, a, org, true)
	r := &Reading{Trace: t.Trace, events: t.events, more: make(chan struct{}, 1), last: after, payloads: hidden == nil}
	who := knownReader{a.Principal, a.Address, r.payloads}
	v := t.events
	v.mu.Lock()
	known := v.known[who]
	v.mu.Unlock()
	if !known {
		if err := s.record(of, a, &t.Trace, "trace.read", map[string]any{"payloads": r.payloads && t.Payloads}); err != nil {
			return nil, err
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.known[who], v.readers[r.more] = true, true
	return r, nil
}

// May checks that a may still read r as it was begun.
func (s *Service) May(ctx context.Context, a iam.Actor, r *Reading) error {
	_, err := s.may(ctx, a, r.Org, r.payloads && r.Payloads)
	return err
}

// New returns what is new, and whether the trace is over.
func (r *Reading) New() (some []Event, over bool) {
	some, over = r.events.after(r.last)
	for i := range some {
		r.last = some[i].Number
		if p := some[i].Payload; p != nil && !r.payloads {
			some[i].Payload = &Payload{Size: p.Size}
		}
	}
	return some, over
}

// Next is New when there is something. It waits for that until ctx ends.
func (r *Reading) Next(ctx context.Context) (some []Event, over bool, err error) {
	for {
		if some, over = r.New(); len(some) > 0 || over {
			return some, over, nil
		}
		select {
		case <-r.more:
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
	}
}

// Close ends the reading.
func (r *Reading) Close() {
	r.events.mu.Lock()
	defer r.events.mu.Unlock()
	delete(r.events.readers, r.more)
}
