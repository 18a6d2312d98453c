package auth

import (
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// scanned is up to how many rules are looked at one after the other: then a tree
// is faster.
const scanned = 4

// A ruleSet holds the rules of one action, in order.
type ruleSet struct {
	list []Rule
	tree ruleIndex // nil if the rules are few, or one is Exact
}

// A ruleIndex finds the last rule that applies, and returns its index or -1.
//
// It is an interface to spare the compiler work. Go compiles the methods of a generic type again in
// every package that can reach the type through fields, and most of ours can reach a ruleSet.
type ruleIndex interface {
	last(topic.Name) int
	lastCovering(topic.Filter) int
}

// A ruleTree maps each filter to the index of its last rule.
type ruleTree struct{ filters topic.Tree[int] }

func (t *ruleTree) last(n topic.Name) int {
	last := -1
	t.filters.Match(n, func(i int) { last = max(last, i) })
	return last
}

func (t *ruleTree) lastCovering(f topic.Filter) int {
	last := -1
	t.filters.Covering(f, func(i int) { last = max(last, i) })
	return last
}

// ruleSets holds the rules of each action.
type ruleSets [Receive + 1]ruleSet

func newRuleSets(rules []Rule) *ruleSets {
	var lists [Receive + 1][]Rule
	for _, r := range rules {
		lists[r.Action] = append(lists[r.Action], r)
	}
	var all ruleSets
	for a, list := range lists {
		all[a] = newRuleSet(list)
	}
	return &all
}

func newRuleSet(list []Rule) ruleSet {
	s := ruleSet{list: list}
	if len(list) > scanned && !slices.ContainsFunc(list, func(r Rule) bool { return r.Exact }) {
		tree := new(ruleTree)
		for i, r := range list {
			tree.filters.Update(r.Filter, func(int, bool) (int, bool) { return i, true })
		}
		s.tree = tree
	}
	return s
}

// last returns the index of the last rule that matches n, or -1.
func (s *ruleSet) last(n topic.Name) int {
	if s.tree != nil {
		return s.tree.last(n)
	}
	for i := len(s.list) - 1; i >= 0; i-- {
		if s.list[i].Filter.Match(n) {
			return i
		}
	}
	return -1
}

// lastCovering returns the index of the last rule that covers f, or -1.
func (s *ruleSet) lastCovering(f topic.Filter) int {
	if s.tree != nil {
		return s.tree.lastCovering(f)
	}
	for i := len(s.list) - 1; i >= 0; i-- {
		if s.list[i].covers(f) {
			return i
		}
	}
	return -1
}

// decision returns what the rule of that index decides; none says no.
func (s *ruleSet) decision(i int) Decision {
	if i < 0 {
		return Decision{}
	}
	return Decision{Allowed: !s.list[i].Deny, Rule: s.list[i]}
}

// allowsFilter reports whether the last rule that covers f allows it.
func (s *ruleSet) allowsFilter(f topic.Filter) bool {
	i := s.lastCovering(f)
	return i >= 0 && !s.list[i].Deny
}

// allowsAll reports whether every name that f matches is certainly allowed: one
// rule allows them all, and none after it denies any. If no rule decides, it returns fallback.
func (s *ruleSet) allowsAll(f topic.Filter, fallback bool) bool {
	for i := len(s.list) - 1; i >= 0; i-- {
		switch r := s.list[i]; {
		case r.Deny && r.Filter.Overlaps(f):
			return false
		case !r.Deny && r.Filter.Covers(f):
			return true
		}
	}
	return fallback
}
