package jsonata

// asPath returns n as a path: itself, or a path of one step.
func asPath(n node) *path {
	switch x := n.(type) {
	case *path:
		if x.group == nil {
			return x
		}
	case selection:
		if _, quoted := x.of.(literal); !quoted {
			return &path{steps: []step{{node: x}}, keep: x.keep}
		}
		return stagedPath(x)
	}
	return &path{steps: []step{{node: n}}}
}

// stagedPath is asPath, but the filters of n become stages of the step.
func stagedPath(n node) *path {
	if x, ok := n.(selection); ok {
		return &path{steps: []step{{node: x.of, stages: x.stages}}, keep: x.keep}
	}
	return asPath(n)
}

func (p *path) last() *step { return &p.steps[len(p.steps)-1] }

// join makes one path of left.right.
func join(left, right node, t token) node {
	x, y := asPath(left), stagedPath(right)
	x.steps, x.keep = append(x.steps, y.steps...), x.keep || y.keep
	for i, s := range x.steps {
		if l, ok := s.node.(literal); ok && typeOf(l.value) != "function" {
			name, ok := l.value.(string)
			if !ok {
				panic(t.fail("only names may stand beside a dot"))
			}
			x.steps[i].node = field(name)
		}
	}
	return x
}

// filter reads left[condition] and left[].
func (p *parser) filter(left node, t token) node {
	var stages []stage
	keep := p.accept("]")
	if !keep {
		stages = []stage{{filter: p.expression(0)}}
		p.expect("]")
	}
	switch x := left.(type) {
	case *path:
		x.last().stages, x.keep = append(x.last().stages, stages...), x.keep || keep
		return x
	case selection:
		return selection{x.of, append(x.stages, stages...), x.keep || keep}
	case grouping:
		if !keep {
			panic(t.fail("a filter cannot follow a grouping; use parentheses"))
		}
	}
	return selection{left, stages, keep}
}

// group reads left{key: value}.
func (p *parser) group(left node, t token) node {
	x, isPath := left.(*path)
	if _, grouped := left.(grouping); grouped || isPath && x.group != nil {
		panic(t.fail("a grouping cannot follow another; use parentheses"))
	}
	if !isPath {
		return grouping{left, p.constructor()}
	}
	x.group = p.constructor()
	return x
}

// sort reads left^(<a, >b).
func (p *parser) sort(left node, t token) node {
	var terms []term
	p.expect("(")
	p.list(")", func() {
		descending := !p.accept("<") && p.accept(">")
		terms = append(terms, term{p.expression(0), descending})
	})
	if terms == nil {
		panic(t.fail("^() needs something to sort by"))
	}
	x := asPath(left)
	x.steps = append(x.steps, step{sort: terms})
	return x
}

// bindStep reads left@$value and left#$position.
func (p *parser) bindStep(left node, t token) node {
	x, name := stagedPath(left), p.newVariable()
	last := x.last()
	switch plain := last.stages == nil && last.sort == nil; {
	case name == "":
		panic(t.fail("the variable after %s needs a name", t.text))
	case t.is("@") && plain:
		last.focus = name
	case t.is("@"):
		panic(t.fail("@ must come before filters and sorting"))
	case plain:
		last.index = name
	default:
		last.stages = append(last.stages, stage{index: name})
	}
	return x
}
