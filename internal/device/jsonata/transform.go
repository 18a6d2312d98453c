package jsonata

import "slices"

// A transform is |where|update, remove|: a function that returns a changed copy.
type transform struct{ where, update, remove node }

var transformSignature = parseSignature("(oa)")

func (t transform) eval(_ *run, s *scope, _ any) any {
	return &function{name: "a transform", arity: 1, signature: transformSignature, do: func(r *run, a arguments) any {
		copied := map[*object]bool{}
		out := r.clone(a[0], copied)
		for _, match := range elements(r.eval(t.where, s, out)) {
			// where can reach other objects through variables; those must not change.
			if o, ok := match.(*object); ok && copied[o] {
				t.change(r, s, o)
			}
		}
		return out
	}}
}

func (t transform) change(r *run, s *scope, o *object) {
	update := r.eval(t.update, s, o)
	if update != nothing && typeOf(update) != "object" {
		panic(fail("a transform must update with an object, not %s", typeOf(update)))
	}
	for name, v := range r.entries(r.clone(update, map[*object]bool{})) { // a copy cannot make a cycle
		r.set(o, name, v)
	}
	for _, v := range elements(r.eval(t.remove, s, o)) {
		name, ok := v.(string)
		if !ok {
			panic(fail("a transform must delete by name, not by %s", typeOf(v)))
		}
		r.scan(name)
		delete(o.fields, name)
		o.names = slices.DeleteFunc(slices.Clone(o.names), func(other string) bool { return r.equal(other, name) })
		r.step(1)
	}
}

// clone copies v deeply, and notes the new objects in made.
func (r *run) clone(v any, made map[*object]bool) any {
	switch typeOf(v) {
	case "array":
		out := []any{}
		for _, x := range elements(v) {
			out = r.push(out, r.clone(x, made))
		}
		return out
	case "object":
		o := r.newObject()
		made[o] = true
		for name, x := range r.entries(v) {
			r.set(o, name, r.clone(x, made))
		}
		return o
	}
	return v
}
