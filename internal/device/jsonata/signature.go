package jsonata

import (
	"slices"
	"strings"
)

// A signature lists the parameters of a function, written as in function($s)<s-n?:s>.
type signature []parameter

type parameter struct {
	types   string // letters of typeNames
	element byte   // the type of an array's elements; 0: any
	option  byte   // ?: optional; +: one or more; -: the context, if left out
}

var typeNames = map[byte]string{'s': "string", 'n': "number", 'b': "boolean", 'l': "null", 'a': "array", 'o': "object", 'f': "function", 'j': "JSON", 'x': "anything"}

// parseSignature reads a signature without its outer angle brackets.
func parseSignature(text string) signature {
	s := signature{}
	for i := 0; i < len(text) && text[i] != ':'; i++ {
		switch c, last := text[i], len(s)-1; {
		case typeNames[c] != "":
			s = append(s, parameter{types: text[i : i+1]})
		case c == '(':
			types, _, closed := strings.Cut(text[i+1:], ")")
			if !closed || types == "" || strings.Trim(types, "snblaofjx") != "" {
				panic(fail("signature <%.60s>: parentheses must hold simple types", text))
			}
			s = append(s, parameter{types: types})
			i += len(types) + 1
		case last >= 0 && (c == '?' || c == '+' || c == '-'):
			s[last].option = c
		case last >= 0 && c == '<' && i+1 < len(text) && (s[last].types == "a" || s[last].types == "f"):
			if s[last].types == "a" && typeNames[text[i+1]] != "" {
				s[last].element = text[i+1]
			}
			for depth := 1; depth > 0 && i+1 < len(text); {
				i++
				depth += nesting(text[i : i+1])
			}
		default:
			panic(fail("signature <%.60s>: %q is not expected", text, c))
		}
	}
	return s
}

// nesting returns how many angle brackets s leaves open.
func nesting(s string) int { return strings.Count(s, "<") - strings.Count(s, ">") }

func hasType(v any, letter byte) bool {
	return letter == 'x' || typeNames[letter] == typeOf(v) || letter == 'j' && typeOf(v) != "function"
}

func (p parameter) accepts(v any) bool {
	if p.types == "a" || v == nothing && p.types != "f" { // a single value counts as an array
		return true
	}
	return slices.ContainsFunc([]byte(p.types), func(letter byte) bool { return hasType(v, letter) })
}

// counts returns the fewest and the most arguments that fit.
func (s signature) counts() (fewest, most int) {
	for _, p := range s {
		if p.option != '?' && p.option != '-' {
			fewest++
		}
		if most++; p.option == '+' {
			most += MaxLength
		}
	}
	return fewest, most
}

// share deals arguments out to the parameters, earlier ones first, and notes in taken
// how many each gets. Only backtracking costs steps.
func (s signature) share(r *run, a arguments, taken []int) bool {
	if len(s) == 0 {
		return len(a) == 0
	}
	fewest, most := s[:1].counts()
	n := 0
	for n < min(most, len(a)) && s[0].accepts(a[n]) {
		n++
	}
	for ; n >= fewest; n-- {
		if taken[0] = n; s[1:].share(r, a[n:], taken[1:]) {
			return true
		}
		r.step(1)
	}
	return false
}

// fit checks arguments, and returns them with a value for each parameter.
func (s signature) fit(r *run, name string, a arguments, context any) arguments {
	r.step(len(s) / 4)
	taken := make([]int, len(s))
	if !s.share(r, a, taken) {
		var got []string
		for _, v := range a {
			got = append(got, typeOf(v))
		}
		panic(fail("%s takes (%.100s), not (%.100s)", name, s, strings.Join(got, ", ")))
	}
	out := make(arguments, 0, len(s))
	for i, p := range s {
		switch {
		case taken[i] > 0:
			for _, v := range a[:taken[i]] {
				out = append(out, p.convert(r, name, v))
			}
			a = a[taken[i]:]
		case p.option != '-': // later arguments move up
		case p.accepts(context):
			out = append(out, context)
		default:
			panic(fail("%s takes (%.100s), and the context is %s", name, s, typeOf(context)))
		}
	}
	for len(out) < len(s) {
		out = append(out, nothing)
	}
	return out
}

// convert wraps a single value that is given for an array, and checks the elements.
func (p parameter) convert(r *run, name string, v any) any {
	if p.types != "a" || v == nothing {
		return v
	}
	all := elements(v)
	if p.element != 0 {
		r.step(len(all))
		for _, x := range all {
			if !hasType(x, p.element) {
				panic(fail("%s needs an array of %ss, and one element is %s", name, typeNames[p.element], typeOf(x)))
			}
		}
	}
	return all
}

// String lists the parameters in words.
func (s signature) String() string {
	var all []string
	for _, p := range s {
		var types []string
		for _, letter := range []byte(p.types) {
			types = append(types, typeNames[letter])
		}
		if p.option == '?' {
			types[0] = "optional " + types[0]
		}
		all = append(all, strings.Join(types, " or "))
	}
	return strings.Join(all, ", ")
}
