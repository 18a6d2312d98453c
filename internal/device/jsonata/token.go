package jsonata

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// A kind is what a token is.
type kind byte

const (
	end      kind = iota
	operator      // text is the operator
	name          // text is the name of a field
	variable      // text is its name without the dollar sign
	str           // text is the string
	number        // value is the number
	regex         // text is the pattern, a slash and the flags
)

type token struct {
	kind   kind
	text   string
	value  float64
	digits string // of a number, as it is written
	quoted bool   // a name in backticks, which is never a keyword
	at     int    // the byte where it begins
}

func (t token) is(op string) bool { return t.kind == operator && t.text == op }

// needsOperand reports whether a slash after t begins a regular expression.
func (t token) needsOperand() bool {
	return t.kind == operator && !strings.ContainsAny(t.text, ")]}*")
}

func (t token) fail(format string, args ...any) failure {
	return fail("at byte %d: %s", t.at, fmt.Sprintf(format, args...))
}

func (t token) unexpected() failure { return t.fail("%.60v is not expected here", t) }

func (t token) String() string {
	switch t.kind {
	case end:
		return "the end"
	case number:
		return strconv.FormatFloat(t.value, 'g', -1, 64)
	case variable:
		return "$" + t.text
	}
	return strconv.Quote(t.text)
}

var numeral = regexp.MustCompile(`^(0|[1-9][0-9]*)(\.[0-9]+)?([Ee][-+]?[0-9]+)?`)

// double are the operators of two characters.
var double = []string{"..", ":=", "!=", ">=", "<=", "**", "~>", "?:", "??"}

const (
	single = ".[]{}(),@#;:?+-*/%|=<>^&!~"
	spaces = " \t\n\r\v"
)

// split reads the tokens of an expression; the last one is its end.
func split(text string) (all []token, err error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("the expression is not UTF-8")
	}
	for i := 0; ; {
		i += len(text[i:]) - len(strings.TrimLeft(text[i:], spaces))
		rest := text[i:]
		if rest == "" {
			return append(all, token{kind: end, at: i}), nil
		}
		if strings.HasPrefix(rest, "/*") {
			n := strings.Index(rest[2:], "*/")
			if n < 0 {
				return nil, fmt.Errorf("the comment at byte %d has no end", i)
			}
			i += n + 4
			continue
		}
		read := next
		if rest[0] == '/' && (len(all) == 0 || all[len(all)-1].needsOperand()) {
			read = regexToken
		}
		t, n, err := read(rest)
		if err != nil {
			return nil, fmt.Errorf("at byte %d: %w", i, err)
		}
		t.at = i
		all = append(all, t)
		i += n
	}
}

// next reads the token at the beginning of s, and how many bytes it has.
func next(s string) (token, int, error) {
	for _, op := range double {
		if strings.HasPrefix(s, op) {
			return token{kind: operator, text: op}, 2, nil
		}
	}
	switch {
	case s[0] == '"' || s[0] == '\'':
		text, n, err := quoted(s)
		return token{kind: str, text: text}, n, err
	case strings.HasPrefix(s, "«"), strings.HasPrefix(s, "<<"):
		return token{}, 0, errors.New("a template string is not supported; join strings with &")
	case s[0] == '`':
		n := strings.IndexByte(s[1:], '`')
		if n < 0 {
			return token{}, 0, errors.New("the name in backticks has no end")
		}
		return token{kind: name, text: s[1 : n+1], quoted: true}, n + 2, nil
	case strings.IndexByte(single, s[0]) >= 0:
		return token{kind: operator, text: s[:1]}, 1, nil
	}
	if n := len(numeral.FindString(s)); n > 0 {
		v, err := strconv.ParseFloat(s[:n], 64)
		if err != nil || math.IsInf(v, 0) {
			return token{}, 0, fmt.Errorf("the number %.40q is too large", s[:n])
		}
		return token{kind: number, value: v, digits: s[:n]}, n, nil
	}
	n := strings.IndexAny(s, single+spaces)
	if n < 0 {
		n = len(s)
	}
	if s[0] == '$' {
		return token{kind: variable, text: s[1:n]}, n, nil
	}
	return token{kind: name, text: s[:n]}, n, nil
}

// regexToken reads /pattern/flags. A slash within brackets does not end the pattern.
func regexToken(s string) (token, int, error) {
	depth, class := 0, false
	for i := 1; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case class || c == '[':
			class = c != ']'
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == '/' && depth == 0:
			n := len(s) - len(strings.TrimLeft(s[i+1:], "im"))
			return token{kind: regex, text: s[1:n]}, n, nil
		}
	}
	return token{}, 0, errors.New("the regular expression has no end")
}

var escapes = map[byte]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// quoted reads a string with its quotes, and how many bytes they have.
func quoted(s string) (string, int, error) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch c := s[i]; {
		case c == s[0]:
			return b.String(), i + 1, nil
		case c != '\\':
			b.WriteByte(c)
		case i+1 == len(s):
		case s[i+1] == 'u':
			r, n := unicodeEscape(s[i:])
			if n == 0 {
				return "", 0, errors.New(`\u must be followed by 4 hexadecimal digits`)
			}
			b.WriteRune(r)
			i += n - 1
		default:
			c, ok := escapes[s[i+1]]
			if !ok {
				return "", 0, fmt.Errorf("there is no escape sequence %q", s[i:i+2])
			}
			b.WriteByte(c)
			i++
		}
	}
	return "", 0, errors.New("the string has no end")
}

// unicodeEscape reads \uXXXX, or two of them that are one character.
func unicodeEscape(s string) (rune, int) {
	unit := func(s string) rune {
		if len(s) < 6 || s[:2] != `\u` {
			return -1
		}
		n, err := strconv.ParseUint(s[2:6], 16, 16)
		if err != nil {
			return -1
		}
		return rune(n)
	}
	r := unit(s)
	if r < 0 {
		return 0, 0
	}
	if utf16.IsSurrogate(r) {
		if both := utf16.DecodeRune(r, unit(s[6:])); both != utf8.RuneError {
			return both, 12
		}
	}
	return r, 6
}
