package jsonata

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// unsupported are the standard functions that are left out. An event that is replayed
// after a crash must give the same state, and $eval would let devices send code.
var unsupported = []string{"now", "millis", "random", "shuffle", "eval"}

// builtins are the standard functions by name. They refer to this table through the
// evaluator, so it cannot be initialised where it is declared.
var builtins = map[string]*function{}

type native = func(*run, arguments) any

func init() {
	for _, b := range []struct {
		name, signature string
		do              native
	}{
		{"string", "x-b?", given(func(r *run, a arguments) any { return r.text(a[0], a[1] == true) })},
		{"length", "s-", ofText(func(_ *run, a arguments) any { return float64(utf8.RuneCountInString(a.text(0))) })},
		{"substring", "s-nn?", ofText(substring)},
		{"substringBefore", "s-s", ofText(substringBefore)},
		{"substringAfter", "s-s", ofText(substringAfter)},
		{"uppercase", "s-", mapText(strings.ToUpper)},
		{"lowercase", "s-", mapText(strings.ToLower)},
		{"trim", "s-", mapText(func(s string) string { return strings.Join(strings.Fields(s), " ") })},
		{"pad", "s-ns?", ofText(pad)},
		{"join", "a<s>s?", given(joinTexts)},
		{"contains", "s-(sf)", ofText(containsText)},
		{"split", "s-(sf)n?", ofText(splitText)},
		{"match", "s-fn?", ofText(matchText)},
		{"replace", "s-(sf)(sf)n?", ofText(replaceText)},
		{"base64encode", "s-", mapText(encodeBase64)},
		{"base64decode", "s-", mapText(decodeBase64)},
		{"encodeUrl", "s-", mapText(encodeURL(urlReserved))},
		{"decodeUrl", "s-", mapText(decodeURL(urlReserved))},
		{"encodeUrlComponent", "s-", mapText(encodeURL(""))},
		{"decodeUrlComponent", "s-", mapText(decodeURL(""))},

		{"number", "(nsb)-", ofText(toNumber)},
		{"abs", "n-", given(absolute)},
		{"floor", "n-", keepsLong(mapNumber(math.Floor))},
		{"ceil", "n-", keepsLong(mapNumber(math.Ceil))},
		{"sqrt", "n-", mapNumber(math.Sqrt)},
		{"round", "n-n?", keepsLong(given(func(r *run, a arguments) any { return round(r.convert(a.number(0, 0)), a.integer(1, 0)) }))},
		{"power", "n-n", given(func(_ *run, a arguments) any { return finite(math.Pow(a.number(0, 0), a.number(1, math.NaN()))) })},
		{"sum", "a<n>", given(func(r *run, a arguments) any { return sum(r, elements(a[0])) })},
		{"average", "a<n>", aggregate(func(r *run, l []any) any { return r.calculate("/", sum(r, l), float64(len(l))) })},
		{"max", "a<n>", aggregate(func(r *run, l []any) any { return slices.MaxFunc(l, r.order) })},
		{"min", "a<n>", aggregate(func(r *run, l []any) any { return slices.MinFunc(l, r.order) })},
		{"formatBase", "n-n?", given(formatBase)},
		{"formatNumber", "n-so?", withPicture(formatNumber)},
		{"formatInteger", "n-s", withPicture(formatInteger)},
		{"parseInteger", "s-s", refusesLong(withPicture(parseInteger))},
		{"fromMillis", "n-s?s?", withPicture(fromMillis)},
		{"toMillis", "s-s?", withPicture(toMillis)},

		{"boolean", "x-", given(func(r *run, a arguments) any { return r.truth(a[0]) })},
		{"not", "x-", given(func(r *run, a arguments) any { return !r.truth(a[0]) })},
		{"exists", "x", func(_ *run, a arguments) any { return a[0] != nothing }},
		{"type", "x", given(func(_ *run, a arguments) any { return typeOf(a[0]) })},
		{"error", "s?", func(_ *run, a arguments) any { panic(fail("$error: %.200q", a.text(0))) }},
		{"assert", "bs?", assert},

		{"count", "a", func(_ *run, a arguments) any { return float64(len(elements(a[0]))) }},
		{"append", "xx", appendArrays},
		{"reverse", "a", given(reverse)},
		{"distinct", "x", distinct},
		{"sort", "af?", given(sortArray)},
		{"zip", "a+", zip},
		{"map", "af", mapArray},
		{"filter", "af", filterArray},
		{"single", "af?", given(singleElement)},
		{"reduce", "afj?", given(reduce)},

		{"keys", "x-", keys},
		{"lookup", "x-s", lookup},
		{"spread", "x-", spread},
		{"merge", "a<o>", given(merge)},
		{"each", "o-f", eachField},
		{"sift", "o-f", sift},
		{"clone", "(oa)-", func(r *run, a arguments) any { return r.clone(a[0], map[*object]bool{}) }},
	} {
		s := parseSignature(b.signature)
		builtins[b.name] = &function{name: "$" + b.name, arity: len(s), signature: s, do: b.do}
	}
	builtins["string"].arity = 1 // $map(a, $string) must not pass the position as "pretty"
}

// given makes a function yield nothing when its first argument is nothing.
func given(do native) native {
	return func(r *run, a arguments) any {
		if a[0] == nothing {
			return nothing
		}
		return do(r, a)
	}
}

// ofText is given for a function that reads through its first argument.
func ofText(do native) native {
	return given(func(r *run, a arguments) any {
		r.step(len(a.text(0)) / 16)
		return do(r, a)
	})
}

// maxPicture bounds a format picture, and the text that is read with one.
const maxPicture = 1000

// withPicture is given for a function that formats or parses by a picture.
func withPicture(do native) native {
	return given(func(r *run, a arguments) any {
		for i := range a {
			if len(a.text(i)) > maxPicture {
				panic(fail("a picture, date or numeral must have at most %d bytes", maxPicture))
			}
			r.step(4 + len(a.text(i)))
		}
		return do(r, a)
	})
}

func assert(_ *run, a arguments) any {
	if a[0] != true {
		panic(fail("$assert: %.200q", a.text(1)))
	}
	return nothing
}
