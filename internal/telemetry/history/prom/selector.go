package prom

import (
	"regexp"
	"regexp/syntax"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// A selector is a list of label matchers, ready to match in linear time.
type selector struct {
	ofMetric, ofSource conditions
	// spelled has the metric names that it spells out, as in x or {__name__=~"x|y"}.
	// Only these select a channel by its alias.
	spelled map[string]bool
}

// conditions must all hold. Those that are quick to check come first.
type conditions []condition

type condition struct {
	label   string
	matches func(value string) bool
}

// literals finds patterns that only list values, as Grafana writes a variable: (a|b\.c).
var literals = regexp.MustCompile(`^\(?(?:[^\\.+*?()\[\]{}^$]|\\[[:punct:]])*\)?$`)

func newSelector(matchers []*labels.Matcher) (selector, error) {
	s := selector{spelled: map[string]bool{}}
	var quick, slow conditions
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
			quick = append(quick, condition{m.Name, m.Matches})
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
	for _, c := range append(quick, slow...) {
		if isSourceLabel(c.label) {
			s.ofSource = append(s.ofSource, c)
		} else {
			s.ofMetric = append(s.ofMetric, c)
		}
	}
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

// match reports whether a series has the labels that are asked for.
func (all conditions) match(set []labels.Label) bool {
	for _, c := range all {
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
