package jsonata

import "math"

type (
	array []node
	span  struct{ from, to node } // 1..5, in an array
	// A constructor makes an object. Values of the context that give the same key are
	// grouped, and the field's value is evaluated once for the group.
	constructor []pair
	pair        struct{ key, value node }
	// A grouping is x{k: v} where x is not a path.
	grouping struct {
		of node
		by constructor
	}
)

func (a array) eval(r *run, s *scope, context any) any {
	r.room(elementSize)
	all := []any{}
	for _, n := range a {
		v := r.eval(n, s, context)
		if _, nested := operand(n).(array); nested && v != nothing {
			all = r.push(all, v)
		} else {
			all = r.push(all, elements(v)...)
		}
	}
	return all
}

func (x span) eval(r *run, s *scope, context any) any {
	from, to := r.eval(x.from, s, context), r.eval(x.to, s, context)
	for _, v := range []any{from, to} {
		if f, ok := v.(float64); v != nothing && (!ok || f != math.Trunc(f) || math.Abs(f) >= 1<<53) {
			panic(fail(".. needs whole numbers"))
		}
	}
	var all sequence
	if from != nothing && to != nothing {
		for f := from.(float64); f <= to.(float64); f++ {
			all = r.push(all, f)
		}
	}
	return all
}

func (g grouping) eval(r *run, s *scope, context any) any {
	return g.by.of(r, s, r.find(g.of, s, context))
}

func (c constructor) eval(r *run, s *scope, context any) any { return c.of(r, s, context) }

func (c constructor) of(r *run, s *scope, v any) any {
	all := elements(v)
	if len(all) == 0 {
		all = []any{nothing}
	}
	r.step(len(all) - 1)
	return c.build(r, s, itemsOf(all, s))
}

func (c constructor) build(r *run, s *scope, items []item) any {
	type group struct {
		pair  int
		items []item
	}
	var keys []string
	groups := map[string]group{}
	for _, it := range items {
		for i, p := range c {
			k := r.eval(p.key, it.scope, it.value)
			if k == nothing {
				continue
			}
			key, ok := k.(string)
			if !ok {
				panic(fail("the name of a field must be a string, not %s", typeOf(k)))
			}
			r.scan(key)
			g, known := groups[key]
			if !known {
				keys = append(keys, key)
			} else if g.pair != i {
				panic(fail("the field %.100q appears twice", key))
			}
			groups[key] = group{i, append(g.items, it)}
		}
	}
	o := r.newObject()
	for _, key := range keys {
		all := r.mergeItems(s, groups[key].items)
		r.set(o, key, r.eval(c[groups[key].pair].value, all.scope, all.value))
	}
	return o
}

// mergeItems joins the values of a group, and likewise each variable that the path has
// bound within the scope outer.
func (r *run) mergeItems(outer *scope, items []item) item {
	if len(items) == 1 {
		return items[0]
	}
	var values []any
	bound := map[string][]any{}
	for _, it := range items {
		values = r.push(values, elements(it.value)...)
		for s := it.scope; s != outer; s = s.outer {
			r.step(1)
			b := s.bindings[0]
			bound[b.name] = r.push(bound[b.name], elements(b.value)...)
		}
	}
	merged := &scope{outer: outer}
	for name, all := range bound {
		merged.bind(name, all)
	}
	return item{values, merged}
}
