package prom

import (
	"maps"
	"math"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

// A shape is an upper bound on the result of an expression, like the statistics of a
// database's query planner. Its numbers are floats, so that products cannot overflow.
type shape struct {
	series float64
	labels map[string]label // never changed once the shape is made
	values float64          // distinct sample values; may be infinite
	window float64          // for a range vector, the samples of its longest series
	bytes  float64          // of the result in the engine
}

// A label describes the values that one label takes in a result.
type label struct {
	length float64   // of the longest value
	from   []*column // the value is a function of these
	exact  bool      // and the reverse: it is its one column, unchanged
}

// A column is an independent source of label values.
type column struct{ distinct float64 }

func newLabel(length, distinct float64) label {
	return label{length: length, from: []*column{{distinct}}}
}

// shapeOf describes the series of a selector. It reads samples only if countValues is set.
func shapeOf(selected []promql.Series, countValues bool) shape {
	s := shape{series: float64(len(selected)), labels: map[string]label{}, values: math.Inf(1)}
	seen, longest := map[string]map[string]bool{}, map[string]int{}
	for _, one := range selected {
		s.window = max(s.window, float64(len(one.Floats)))
		one.Metric.Range(func(l labels.Label) {
			if seen[l.Name] == nil {
				seen[l.Name] = map[string]bool{}
			}
			seen[l.Name][l.Value] = true
			longest[l.Name] = max(longest[l.Name], len(l.Value))
		})
	}
	for name, values := range seen {
		l := newLabel(float64(longest[name]), float64(len(values)))
		l.exact = name != model.MetricNameLabel // most functions drop the name
		s.labels[name] = l
	}
	if countValues {
		s.values = distinctValues(selected)
	}
	return s
}

// distinctValues counts the sample values, or returns infinity if they are many.
func distinctValues(selected []promql.Series) float64 {
	const many = 50_000
	seen := map[float64]bool{}
	for _, one := range selected {
		for _, p := range one.Floats {
			seen[p.F] = true
			if len(seen) > many {
				return math.Inf(1)
			}
		}
	}
	return float64(len(seen) + 1) // 0 and -0 are one key, but print differently
}

// labelBytes returns the size of the labels of one series.
func (s shape) labelBytes() float64 {
	var n float64
	for name, l := range s.labels {
		n += float64(len(name)) + l.length + 2
	}
	return n
}

// names returns the labels that are in list or, if in is false, those that are not.
func (s shape) names(list []string, in bool) []string {
	var names []string
	for name := range s.labels {
		if slices.Contains(list, name) == in {
			names = append(names, name)
		}
	}
	return names
}

// columns returns the columns that the named labels depend on.
func (s shape) columns(names ...string) []*column {
	set := map[*column]bool{}
	for _, name := range names {
		for _, c := range s.labels[name].from {
			set[c] = true
		}
	}
	return slices.Collect(maps.Keys(set))
}

// combinations returns how many series can differ in the given columns.
func (s shape) combinations(columns []*column) float64 {
	n := 1.0
	for _, c := range columns {
		n *= max(c.distinct, 1)
	}
	return min(n, s.series)
}

// perGroup returns how many series can agree in the named labels.
func (s shape) perGroup(names []string) float64 {
	free := s.columns(s.names(names, false)...)
	for _, name := range names {
		if l := s.labels[name]; l.exact {
			free = slices.DeleteFunc(free, func(c *column) bool { return c == l.from[0] })
		}
	}
	return s.combinations(free)
}

// groupBy returns the shape with one series for each combination of the named labels.
func (s shape) groupBy(names []string) shape {
	kept := map[string]label{}
	for _, name := range names {
		kept[name] = s.labels[name]
	}
	s.series, s.labels = s.combinations(s.columns(names...)), kept
	return s
}

// with returns the shape with one label added or replaced.
func (s shape) with(name string, l label) shape {
	all := map[string]label{}
	maps.Copy(all, s.labels)
	all[name] = l
	s.labels = all
	return s
}

// union returns the shape of the series of both.
func union(a, b shape) shape {
	s := shape{series: a.series + b.series, values: a.values + b.values, labels: map[string]label{}}
	for _, name := range slices.Concat(a.names(nil, false), b.names(nil, false)) {
		distinct := a.combinations(a.columns(name)) + b.combinations(b.columns(name))
		s.labels[name] = newLabel(max(a.labels[name].length, b.labels[name].length), distinct)
	}
	return s
}
