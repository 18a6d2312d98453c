package localmqtt

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// disjoint returns filters that match every topic that the given ones match, and of which no two match
// the same topic. Some brokers send a message once for each subscription that it matches.
func disjoint(filters []topic.Filter) []topic.Filter {
	var all []topic.Filter
	for _, f := range filters {
		for {
			i := slices.IndexFunc(all, f.Overlaps)
			if i < 0 {
				break
			}
			f = widen(f, all[i])
			all = slices.Delete(all, i, i+1)
		}
		all = append(all, f)
	}
	return all
}

// widen returns a filter that covers two overlapping ones.
func widen(f, g topic.Filter) topic.Filter {
	if f.Covers(g) {
		return f
	}
	a, b := strings.Split(f.String(), "/"), strings.Split(g.String(), "/")
	var levels []string
	for i := range max(len(a), len(b)) {
		if i >= len(a) || i >= len(b) || a[i] == "#" || b[i] == "#" {
			levels = append(levels, "#")
			break
		}
		if a[i] == b[i] {
			levels = append(levels, a[i])
		} else {
			levels = append(levels, "+")
		}
	}
	wide, _ := topic.ParseFilter(strings.Join(levels, "/")) // its levels are those of valid filters
	return wide
}

// memberOf returns the plan.Sample's Member for a topic that a filter matches: the levels
// that its wildcards stand for, as in ".kitchen" or ".hall/plug".
func memberOf(filter, name string) string {
	levels := strings.Split(name, "/")
	var matched []string
	for i, level := range strings.Split(filter, "/") {
		switch level {
		case "+":
			matched = append(matched, levels[i])
		case "#":
			matched = append(matched, levels[i:]...)
		}
	}
	if len(matched) == 0 {
		return ""
	}
	return "." + strings.Join(matched, "/")
}
