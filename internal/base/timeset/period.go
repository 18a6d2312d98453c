// Package timeset does set arithmetic on stretches of time.
package timeset

import (
	"slices"
	"time"
)

// A Period includes From and excludes Until.
type Period struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
}

// A Set is sorted periods that neither touch nor are empty. Its methods do not modify it.
type Set []Period

// Between returns the set of one period, or the empty set.
func Between(from, until time.Time) Set {
	if !from.Before(until) {
		return nil
	}
	return Set{{from, until}}
}

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Union returns the time that is in s or t.
func (s Set) Union(t Set) Set {
	all := slices.Concat(s, t)
	slices.SortFunc(all, func(a, b Period) int { return a.From.Compare(b.From) })
	out := all[:0]
	for _, p := range all {
		if n := len(out) - 1; n >= 0 && !p.From.After(out[n].Until) {
			out[n].Until = Later(out[n].Until, p.Until)
		} else {
			out = append(out, p)
		}
	}
	return out
}

// Intersect returns the time that is in both s and t.
func (s Set) Intersect(t Set) (out Set) {
	for len(s) > 0 && len(t) > 0 {
		out = append(out, Between(Later(s[0].From, t[0].From), Earlier(s[0].Until, t[0].Until))...)
		if s[0].Until.Before(t[0].Until) {
			s = s[1:]
		} else {
			t = t[1:]
		}
	}
	return out
}

// Without returns the time that is in s and not in t.
func (s Set) Without(t Set) (out Set) {
	for _, p := range s {
		for _, hole := range t.Intersect(Set{p}) {
			out = append(out, Between(p.From, hole.From)...)
			p.From = hole.Until
		}
		out = append(out, Between(p.From, p.Until)...)
	}
	return out
}
