package jsonata

import "slices"

// A function is a value that can be called: a lambda, or Go code.
type function struct {
	name      string    // for errors
	arity     int       // how many arguments $map and its like pass
	signature signature // nil: it takes anything

	do      func(*run, arguments) any
	pattern *pattern // of a regular expression

	lambda  *lambda
	scope   *scope // where the lambda was made,
	context any    // and the context there
}

type (
	lambda struct {
		parameters []string
		signature  signature
		body       node
	}
	call struct {
		callee    node
		arguments []node // nil stands for the ? of a partial application
	}
)

func (l *lambda) eval(_ *run, s *scope, context any) any {
	return &function{name: "the function", arity: len(l.parameters), signature: l.signature, lambda: l, scope: s, context: context}
}

func (c *call) isPartial() bool { return slices.Contains(c.arguments, nil) }

func (c *call) eval(r *run, s *scope, context any) any {
	f, given := c.prepare(r, s, context)
	if !c.isPartial() {
		return r.apply(f, given, context)
	}
	var holes []int
	for i, n := range c.arguments {
		if n == nil {
			holes = append(holes, i)
		}
	}
	return &function{arity: len(holes), do: func(r *run, a arguments) any {
		r.step(len(given))
		all := slices.Clone(given)
		for i, hole := range holes {
			all[hole] = a.at(i)
		}
		return r.apply(f, all, context)
	}}
}

// prepare evaluates the function and the arguments of a call.
func (c *call) prepare(r *run, s *scope, context any) (*function, arguments) {
	var callee any
	name, named := c.callee.(reference)
	if named {
		callee = name.eval(r, s, context) // naming a function costs no step
	} else {
		callee = r.eval(c.callee, s, context)
	}
	f, ok := callee.(*function)
	if !ok {
		// Only a function hides a built-in one: stored expressions say $max := $max(a),
		// and then call $max again.
		if f = builtins[string(name)]; f == nil {
			panic(fail("only a function can be called, not %s", typeOf(callee)))
		}
	}
	given := make(arguments, len(c.arguments))
	for i, n := range c.arguments {
		if n == nil {
			r.step(1)
		} else {
			given[i] = r.eval(n, s, context)
		}
	}
	return f, given
}

// apply calls f. It may return a sequence. A call in tail position takes no depth.
func (r *run) apply(f *function, a arguments, context any) any {
	for {
		if f.signature != nil {
			a = f.signature.fit(r, f.name, a, context)
		}
		if f.lambda == nil {
			r.enter()
			v := f.do(r, a)
			r.depth--
			return v
		}
		r.step(1 + len(f.lambda.parameters))
		s := &scope{outer: f.scope}
		for i, name := range f.lambda.parameters {
			s.bind(name, a.at(i))
		}
		context = f.context
		last, s := r.tail(f.lambda.body, s, context)
		next, ok := last.(*call)
		if !ok || next.isPartial() {
			return r.eval(last, s, context)
		}
		f, a = next.prepare(r, s, context)
	}
}

// tail evaluates n up to the expression that gives its value.
func (r *run) tail(n node, s *scope, context any) (node, *scope) {
	for {
		switch x := n.(type) {
		case choice:
			n = x.branch(r, s, context)
		case block:
			r.step(1)
			n, s = x.begin(r, s, context)
		default:
			return n, s
		}
	}
}

// callback calls f with as many of the arguments as it takes, and at least the first.
func (r *run) callback(f any, a ...any) any {
	r.step(1)
	fn := f.(*function)
	return collapse(r.apply(fn, a[:min(len(a), max(fn.arity, 1))], nothing))
}

// pipe evaluates left ~> right: a call, or a chain if left is a function too.
func (r *run) pipe(left, right any) any {
	f, ok := right.(*function)
	if !ok {
		panic(fail("~> needs a function on its right, not %s", typeOf(right)))
	}
	if _, ok := left.(*function); !ok {
		return r.apply(f, arguments{left}, nothing)
	}
	return &function{arity: 1, do: func(r *run, a arguments) any { return r.callback(f, r.callback(left, a.at(0))) }}
}

// arguments are those of a call. A signature has checked their types, but any of them
// may be nothing.
type arguments []any

func (a arguments) at(i int) any {
	if i < len(a) {
		return a[i]
	}
	return nothing
}

// text returns a string argument, or "".
func (a arguments) text(i int) string {
	s, _ := a.at(i).(string)
	return s
}

// number returns a number argument, or else fallback.
func (a arguments) number(i int, fallback float64) float64 {
	if f, ok := a.at(i).(float64); ok {
		return f
	}
	if isLong(a.at(i)) {
		panic(errRounds)
	}
	return fallback
}

// integer is number, cut to a range in which sums and small products cannot overflow.
func (a arguments) integer(i, fallback int) int {
	const bound = 1 << 28
	return int(min(max(a.number(i, float64(fallback)), -bound), bound))
}

// limit returns an optional argument that limits a number of results.
func (a arguments) limit(i int) int {
	if a.number(i, 0) < 0 {
		panic(fail("a limit must not be negative"))
	}
	return a.integer(i, maxSteps)
}
