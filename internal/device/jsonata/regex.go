package jsonata

import (
	"io"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/regexcost"
)

// maxPatterns bounds the regular expressions of one expression, roughly in instructions.
const maxPatterns = 5000

// fixedParts is what even the shortest regular expression costs to compile.
const fixedParts = 15

// A pattern is a compiled regular expression.
type pattern struct {
	// Group 1 of both is the match. later skips one character first, so that ^ and \b
	// see what precedes a search that begins within the text.
	first, later *regexp.Regexp
	cost         int // of reading one character, in units
}

const unitsPerStep = 16

// regex compiles a regular expression into the function that it stands for.
func (p *parser) regex(t token) *function {
	slash := strings.LastIndexByte(t.text, '/')
	source, flags := t.text[:slash], t.text[slash+1:]
	if source == "" {
		panic(t.fail("a regular expression must not be empty"))
	}
	source = toRE2(t, source)
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		panic(t.fail("%.120v; lookaround and backreferences are not supported", err))
	}
	size := regexcost.Size(tree)
	p.patterns += size
	p.compiled += size + fixedParts
	if strings.Contains(flags, "i") {
		p.patterns += 500 * len(wideRange.FindAllString(source, -1))
		p.compiled += regexcost.Folding(source)
	}
	if p.patterns > maxPatterns {
		panic(t.fail("the regular expressions have more than %d parts with their repeats written out; use + or * for {n,m}", maxPatterns))
	}
	compile := func(prefix string) *regexp.Regexp {
		re, err := regexp.Compile(prefix + "((?" + flags + ":" + source + "))")
		if err != nil {
			panic(t.fail("%.120v", err))
		}
		return re
	}
	x := &pattern{compile(""), compile("(?s:.)"), (size + 4) * (1 + tree.MaxCap()/16)}
	return &function{name: "a regular expression", arity: 1, signature: signature{{types: "s"}}, pattern: x,
		do: given(func(r *run, a arguments) any { return x.matchObject(r, a.text(0), 0) })}
}

// wideRange finds ranges that end beyond ASCII. Folding their case is slow.
var wideRange = regexp.MustCompile(`-(\\x\{|[^\x00-\x7f])`)

// toRE2 rewrites what means something else in JavaScript, and refuses what only RE2 has.
func toRE2(t token, source string) string {
	const space = `\s\v\x{a0}\x{feff}\p{Z}`
	var b strings.Builder
	class := false
	for source != "" {
		part := source[:1]
		if part == `\` {
			part = source[:2] // regexToken leaves no backslash at the end
		}
		source = source[len(part):]
		switch {
		case part == `\u` && len(source) >= 4 && strings.Trim(source[:4], "0123456789abcdefABCDEF") == "":
			part, source = `\x{`+source[:4]+`}`, source[4:]
		case part == `\s` && class:
			part = space
		case part == `\s`:
			part = "[" + space + "]"
		case part == `\S` && !class:
			part = "[^" + space + "]"
		case len(part) == 2 && strings.Contains("aApPQzC", part[1:]):
			panic(t.fail("%s is not supported in a regular expression", part))
		case class && part == "[":
			part = `\[`
		case part == "[" && (strings.HasPrefix(source, "]") || strings.HasPrefix(source, "^]")):
			panic(t.fail(`an empty character class is not supported; [\s\S] matches any character`))
		case class || part == "[":
			class = part != "]"
		case part == ".":
			part = `[^\n\r\x{2028}\x{2029}]`
		case part == "(" && len(source) > 1 && source[0] == '?' && !strings.Contains(":<=!", source[1:2]):
			panic(t.fail("flags within a regular expression are not supported; put i or m after it"))
		}
		b.WriteString(part)
	}
	return b.String()
}

// A meter charges for each character that a search reads. One search is linear, but a
// search for all matches can read the text again for each of them.
type meter struct {
	text        strings.Reader
	budget      *Budget
	cost, units int
}

// ReadRune implements io.RuneReader. The text ends when the budget does.
func (m *meter) ReadRune() (rune, int, error) {
	if m.units += m.cost; m.units/unitsPerStep > m.budget.steps {
		return 0, 0, io.EOF
	}
	return m.text.ReadRune()
}

// find returns the first match at or after byte from.
func (p *pattern) find(r *run, s string, from int) (m match, ok bool) {
	re := p.first
	if from > 0 {
		_, n := utf8.DecodeLastRuneInString(s[:from])
		re, from = p.later, from-n
	}
	in := &meter{text: *strings.NewReader(s[from:]), budget: r.Budget, cost: p.cost}
	at := re.FindReaderSubmatchIndex(in)
	if r.step(1 + in.units/unitsPerStep); at == nil {
		return m, false
	}
	m.start, m.end = from+at[2], from+at[3]
	for group := range slices.Chunk(at[4:], 2) {
		text := nothing
		if group[0] >= 0 {
			text = s[from+group[0] : from+group[1]]
		}
		m.groups = r.push(m.groups, text)
	}
	return m, true
}

// matchObject is the result of calling a regular expression as a function.
func (p *pattern) matchObject(r *run, s string, from int) any {
	m, ok := p.find(r, s, from)
	if !ok {
		return nothing
	}
	o := m.object(r, s)
	r.set(o, "next", &function{do: func(r *run, _ arguments) any {
		if m.end == len(s) {
			return nothing
		}
		return p.matchObject(r, s, m.end)
	}})
	return o
}
