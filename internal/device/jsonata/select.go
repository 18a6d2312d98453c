package jsonata

import "math"

type (
	field       string
	wildcard    struct{} // *
	descendants struct{} // **
	// A selection filters a value that is not a path.
	selection struct {
		of     node
		stages []stage
		keep   bool // x[]
	}
)

// operand returns n without its filters.
func operand(n node) node {
	if s, ok := n.(selection); ok {
		return s.of
	}
	return n
}

func (f field) eval(r *run, s *scope, context any) any {
	if l, ok := asArray(context); ok {
		var found sequence
		for _, x := range l {
			found = r.push(found, elements(r.find(f, s, x))...)
		}
		return found
	}
	r.scan(string(f))
	fields, _ := asFields(context)
	if v, ok := fields[string(f)]; ok {
		return v
	}
	return nothing
}

// leaves calls visit for everything in v that is not an array.
func (r *run) leaves(v any, visit func(any)) {
	if l, ok := asArray(v); ok {
		r.step(len(l))
		for _, x := range l {
			r.leaves(x, visit)
		}
	} else if v != nothing {
		visit(v)
	}
}

func (wildcard) eval(r *run, _ *scope, context any) any {
	members, _ := asArray(context)
	r.step(len(members))
	for _, v := range r.entries(context) {
		members = append(members, v)
	}
	found, nested := []any{}, false
	for _, v := range members {
		nested = nested || typeOf(v) == "array"
		r.leaves(v, func(x any) { found = r.push(found, x) })
	}
	if nested {
		return found
	}
	return sequence(found)
}

func (descendants) eval(r *run, _ *scope, context any) any {
	var found sequence
	var visit func(any)
	visit = func(v any) {
		if _, ok := v.(*function); !ok {
			found = r.push(found, v)
		}
		for _, child := range r.entries(v) {
			r.leaves(child, visit)
		}
	}
	r.leaves(context, visit)
	return found
}

func (x selection) eval(r *run, s *scope, context any) any {
	v := r.stages(x.stages, s, r.find(x.of, s, context))
	if x.keep {
		return keepArray(v)
	}
	return v
}

// keepArray stops a sequence of one value from collapsing.
func keepArray(v any) any {
	if s, ok := v.(sequence); ok && len(s) > 0 {
		return []any(s)
	}
	return v
}

// stages applies filters to v in turn.
func (r *run) stages(stages []stage, s *scope, v any) any {
	for n, stage := range stages {
		r.step(1)
		all := elements(v)
		var found sequence
		descend := n < len(stages)-1 // into an array that is chosen by position, as in a[$i][$j]
		if l, _ := stage.filter.(literal); typeOf(l.value) == "number" {
			if i := place(approximate(l.value).(float64), len(all)); i >= 0 {
				found, descend = sequence{all[i]}, true
			}
		} else {
			for i, x := range all {
				by := r.eval(stage.filter, s, x)
				descend = descend && typeOf(by) == "number"
				for range r.selects(by, i, len(all)) {
					found = r.push(found, x)
				}
			}
		}
		if v = found; descend && len(found) == 1 && typeOf(found[0]) == "array" {
			v = found[0]
		}
	}
	return v
}

// selects returns how often the result of a filter chooses element i of n. Numbers are
// positions; anything else is a condition.
func (r *run) selects(by any, i, n int) (times int) {
	for _, x := range elements(by) {
		position, ok := approximate(x).(float64)
		if !ok {
			if r.truth(by) {
				return 1
			}
			return 0
		}
		if r.step(1); place(position, n) == i {
			times++
		}
	}
	return times
}

// place returns which of n elements is at the position f, counted from the end if it is
// negative; -1: none.
func place(f float64, n int) int {
	if f = math.Floor(f); f < 0 {
		f += float64(n)
	}
	if f < 0 || f >= float64(n) {
		return -1
	}
	return int(f)
}
