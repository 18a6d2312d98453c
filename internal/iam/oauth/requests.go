package oauth

import (
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
)

// The bounds of what is remembered of requests that wait for a person.
const (
	MaxRequests     = 10_000
	MaxRequestsFrom = 100 // of one address
)

// A request waits for a person to approve it, or for a program to take what was
// approved. It is in memory only: after a restart one begins again.
type request struct {
	ends    time.Time
	address string // whoever asked
	agent   string // what they call themselves
	polled  time.Time

	decided, approved bool
	by                iam.Actor // who did

	app     Authorization // of an authorization code
	taken   bool
	again   bool   // somebody else came for it, too
	session string // that was made of it
}

// requests finds requests by what names them, each until its end.
type requests struct {
	mu   sync.Mutex // guards the fields below, and every request in them
	all  map[string]*request
	from map[string]int
}

func newRequests() *requests { return &requests{all: map[string]*request{}, from: map[string]int{}} }

// add remembers x under names. Without room for it nothing is, and ok is false.
func (r *requests) add(x *request, now time.Time, names ...string) (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.all) >= MaxRequests || r.from[x.address] >= MaxRequestsFrom {
		for name, old := range r.all {
			if !now.Before(old.ends) {
				r.drop(name)
			}
		}
	}
	for _, name := range names {
		if r.all[name] != nil {
			return false // whoever approves the earlier request must not approve this one
		}
	}
	if len(r.all)+len(names) > MaxRequests || r.from[x.address]+len(names) > MaxRequestsFrom {
		return false
	}
	for _, name := range names {
		r.all[name] = x
		r.from[x.address]++
	}
	return true
}

// has reports whether a name is taken.
func (r *requests) has(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all[name] != nil
}

// drop forgets a name. mu is held.
func (r *requests) drop(name string) {
	x := r.all[name]
	if x == nil {
		return
	}
	delete(r.all, name)
	if r.from[x.address]--; r.from[x.address] == 0 {
		delete(r.from, x.address)
	}
}

// with calls fn with the request of that name, or nil, alone.
func (r *requests) with(name string, now time.Time, fn func(*request)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.all[name]
	if x != nil && !now.Before(x.ends) {
		r.drop(name)
		x = nil
	}
	fn(x)
}
