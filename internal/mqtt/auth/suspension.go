package auth

import (
	"iter"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Suspension says which topics a session must not get because it has lost the right to some of its subscriptions.
//
// MQTT cannot tell a client that a subscription has ended, so the client would never subscribe again. Such a subscription
// is therefore kept, and is suspended for as long as the grant does not allow its filter. A topic is withheld if a suspended
// subscription matches it and no allowed one does. That depends only on the topic, so it also holds for queued messages.
//
// A nil Suspension withholds nothing. All methods may be called concurrently.
type Suspension struct {
	grant   *Grant
	filters topic.Tree[subscribedFilter]
}

// A subscribedFilter is the state of one filter of a session.
type subscribedFilter struct {
	subscriptions int // several groups may have the same filter
	suspended     bool
}

// Suspension returns the Suspension of a session, given the filter of each of its subscriptions. It is nil if the grant allows them all.
func (g *Grant) Suspension(filters iter.Seq[topic.Filter]) *Suspension {
	if g.maySubscribeToAll(filters) {
		return nil
	}
	s := &Suspension{grant: g}
	for f := range filters {
		s.Add(f)
	}
	return s
}

func (g *Grant) maySubscribeToAll(filters iter.Seq[topic.Filter]) bool {
	for f := range filters {
		if !g.MaySubscribe(f) {
			return false
		}
	}
	return true
}

// Add notes a new subscription of the session.
func (s *Suspension) Add(f topic.Filter) {
	if s == nil {
		return
	}
	suspended := !s.grant.MaySubscribe(f)
	s.filters.Update(f, func(old subscribedFilter, _ bool) (subscribedFilter, bool) {
		return subscribedFilter{subscriptions: old.subscriptions + 1, suspended: suspended}, true
	})
}

// Remove notes that a subscription of the session has ended.
func (s *Suspension) Remove(f topic.Filter) {
	if s == nil {
		return
	}
	s.filters.Update(f, func(state subscribedFilter, _ bool) (subscribedFilter, bool) {
		state.subscriptions--
		return state, state.subscriptions > 0
	})
}

// Has reports whether the session has a suspended subscription with this filter.
func (s *Suspension) Has(f topic.Filter) bool {
	if s == nil {
		return false
	}
	state, _ := s.filters.Get(f)
	return state.suspended
}

// Withholds reports whether only suspended subscriptions match a topic.
func (s *Suspension) Withholds(n topic.Name) bool {
	if s == nil {
		return false
	}
	var suspended, allowed bool
	s.filters.Match(n, func(state subscribedFilter) {
		suspended = suspended || state.suspended
		allowed = allowed || !state.suspended
	})
	return suspended && !allowed
}
