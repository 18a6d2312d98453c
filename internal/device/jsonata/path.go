package jsonata

import "slices"

type (
	// A path takes each value that a step yields through the next step.
	path struct {
		steps []step
		keep  bool        // a[]: a single result stays an array
		group constructor // a{k: v}; nil: none
	}
	// A step evaluates a node for each value, or sorts the values.
	step struct {
		node         node
		sort         []term
		focus, index string // the variables of @$x and #$i
		stages       []stage
	}
	// A stage filters what a step yields, or numbers it.
	stage struct {
		filter node
		index  string
	}
	term struct {
		by         node
		descending bool
	}
	// An item is a value on its way through a path, with the variables that @ and # have
	// bound for it.
	item struct {
		value any
		scope *scope
	}
)

func itemsOf(values []any, s *scope) []item {
	items := make([]item, len(values))
	for i, v := range values {
		items[i] = item{v, s}
	}
	return items
}

func (x step) binds() bool {
	return x.focus != "" || x.index != "" || slices.ContainsFunc(x.stages, func(s stage) bool { return s.index != "" })
}

// startsAtDocument reports whether p looks into the document, which must be a text or nothing.
func (p *path) startsAtDocument(r *run, context any) bool {
	switch first := p.steps[0].node.(type) {
	case field:
		return context == r.root
	case reference:
		return len(p.steps) > 1 && (first == "$" || first == "" && context == r.root)
	}
	return false
}

func (p *path) eval(r *run, s *scope, context any) any {
	if r.unreadable != nil && p.startsAtDocument(r, context) {
		panic(failure{r.unreadable})
	}
	if x := p.steps[0]; len(p.steps) == 1 && x.focus != "" && x.stages == nil && p.group == nil {
		if _, named := x.node.(field); !named { // $a@$b alone is no path: nothing could use $b
			return r.find(x.node, s, context)
		}
	}
	at := []any{context}
	switch operand(p.steps[0].node).(type) {
	case reference, array: // evaluated once, not for each element of the context
	default:
		if l, ok := asArray(context); ok && r.depth > 1 { // the input of a whole expression is one value
			at = l
		}
	}
	var found any
	for i, x := range p.steps {
		if x.binds() {
			return p.bound(r, s, p.steps[i:], at)
		}
		found = x.each(r, s, at, i == 0, i == len(p.steps)-1)
		at = elements(found)
	}
	if p.group != nil {
		return p.group.of(r, s, found)
	}
	return p.result(found)
}

func (p *path) result(found any) any {
	if !p.keep {
		return found
	}
	if _, ok := found.(row); ok {
		return []any{found}
	}
	return keepArray(found)
}

// each takes the step from every value, and flattens the results.
func (x step) each(r *run, s *scope, at []any, first, last bool) any {
	if x.sort != nil {
		return r.stages(x.stages, s, r.values(r.sortItems(x.sort, itemsOf(at, s))))
	}
	_, rows := x.node.(array)
	var results []any
	for _, context := range at {
		v := r.eval(x.node, s, context)
		if rows && !first {
			v = row(elements(v))
		}
		if v = r.stages(x.stages, s, v); v != nothing {
			results = append(results, v)
		}
	}
	if last && len(results) == 1 {
		if _, ok := asArray(results[0]); ok {
			return results[0]
		}
	}
	var flat []any
	for _, v := range results {
		if _, ok := v.(row); ok {
			flat = r.push(flat, v)
		} else {
			flat = r.push(flat, elements(v)...)
		}
	}
	return sequence(flat)
}

// bound takes the steps from the first @ or # on. From there a filter sees the values of
// a step all together, and no longer those of each context apart.
func (p *path) bound(r *run, s *scope, steps []step, at []any) any {
	items := itemsOf(at, s)
	for _, x := range steps {
		if x.sort != nil {
			items = r.sortItems(x.sort, items)
		} else {
			items = x.expand(r, items)
		}
		for _, stage := range x.stages {
			r.step(1 + len(items))
			var kept []item
			for i, it := range items {
				if stage.index != "" {
					kept = append(kept, item{it.value, it.scope.with(stage.index, float64(i))})
					continue
				}
				for range r.selects(r.eval(stage.filter, it.scope, it.value), i, len(items)) {
					kept = append(kept, it)
				}
			}
			items = kept
		}
	}
	if p.group != nil {
		return p.group.build(r, s, items)
	}
	return p.result(r.values(items))
}

func (x step) expand(r *run, items []item) (out []item) {
	for _, from := range items {
		v := r.eval(x.node, from.scope, from.value)
		found := elements(v)
		if _, rows := x.node.(array); rows && x.stages == nil && !x.binds() {
			found = []any{v}
		}
		r.elements(2 * len(found))
		for i, v := range found {
			it := item{v, from.scope}
			if x.focus != "" {
				it = item{from.value, it.scope.with(x.focus, v)}
			}
			if x.index != "" {
				it.scope = it.scope.with(x.index, float64(i))
			}
			out = append(out, it)
		}
	}
	return out
}

func (r *run) values(items []item) (out sequence) {
	for _, it := range items {
		out = r.push(out, it.value)
	}
	return out
}

// sortItems sorts in place. An item without a key goes last in both directions.
func (r *run) sortItems(terms []term, items []item) []item {
	return mergeSort(items, func(x, y item) bool {
		for _, t := range terms {
			a, b := r.eval(t.by, x.scope, x.value), r.eval(t.by, y.scope, y.value)
			if a == nothing && b == nothing {
				continue
			}
			if a == nothing || b == nothing {
				return a == nothing
			}
			if c := r.order(a, b); c != 0 {
				return (c > 0) != t.descending
			}
		}
		return false
	})
}
