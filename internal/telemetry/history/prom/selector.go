package prom

import (
	"regexp"
	"regexp/syntax"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// A selector is a list of label matchers, ready to match in linear time.
type selector struct {
	conditions []condition // those that are quick to check come first
	// spelled has the metric names that it spells out, as in x or {__name__=~"x|y"}.
	// Only these select a channel by its alias.
	spelled map[string]bool
}

type condition struct {
	label   string
	matches func(value string) bool
}

// literals finds patterns that only list values, as Grafana writes a variable: (a|b\.c).
var literals = regexp.MustCompile(`^\(?(?:[^\\.+*?()\[\]{}^$]|\\[[:punct:]])*\)?$`)

func newSelector(matchers []*labels.Matcher) (selector, error) {
	s := selector{spelled: map[string]bool{}}
	var slow []condition
	for _, m := range matchers {
		if m.Name == "step" || m.Name == "aggregate" {
			continue // they are not labels
		}
		if m.Name == model.MetricNameLabel {
			s.spelled[m.Value] = true
			for _, name := range m.SetMatches() {
				s.spelled[name] = true
			}
		}
		if m.Type == labels.MatchEqual || m.Type == labels.MatchNotEqual || literals.MatchString(m.Value) {
			s.conditions = append(s.conditions, condition{m.Name, m.Matches})
			continue
		}
		// The matcher's own shortcuts backtrack: .*a(.*a(.*a(…))) takes exponential time.
		re, err := compileWhole(m.Value)
		if err != nil {
			return selector{}, invalid(err)
		}
		want := m.Type == labels.MatchRegexp
		slow = append(slow, condition{m.Name, func(value string) bool { return re.MatchString(value) == want }})
	}
	s.conditions = append(s.conditions, slow...)
	return s, nil
}

// compileWhole compiles a pattern that must match a whole value, as Prometheus reads it.
func compileWhole(pattern string) (*regexp.Regexp, error) {
	tree, err := syntax.Parse(pattern, syntax.Perl|syntax.DotNL)
	if err != nil {
		return nil, err
	}
	return regexp.Compile("^(?s:" + tree.String() + ")$") // String closes what \Q leaves open
}

// matches reports whether a series has the labels that the selector asks for.
func (s selector) matches(set []labels.Label) bool {
	for _, c := range s.conditions {
		value := ""
		for _, l := range set {
			if l.Name == c.label {
				value = l.Value
			}
		}
		if !c.matches(value) {
			return false
		}
	}
	return true
}
