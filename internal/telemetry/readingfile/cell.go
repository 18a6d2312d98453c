package readingfile

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A cellKind classifies a cell, as far as that is possible without the rest of its channel.
type cellKind uint8

const (
	textCell        cellKind = iota
	markedTextCell           // an apostrophe says that it is text
	numberCell               // also a boolean, and a number with a unit
	failedCell               // such as nan
	placeholderCell          // such as null: no value among numbers, but a text among texts
)

// A cell is a value, taken apart.
type cell struct {
	kind   cellKind
	number string // with a leading sign, and the decimal mark and digit groups of the file
	unit   string
	// point and comma say with which decimal marks the number can be read.
	point, comma bool
	respelled    bool // it had parentheses, a trailing sign, or other digits than 0 to 9
}

var (
	booleans = map[string]string{"true": "1", "false": "0", "wahr": "1", "falsch": "0", "vrai": "1", "faux": "0"}
	failures = wordSet(`nan -nan +nan -inf +inf -infinity +infinity ∞ -∞ +∞ 1.#inf -1.#inf 1.#qnan -1.#ind -nan(ind)
		#n/a #div/0! #value! #ref! #name? #num! #null! #nv #wert! #bezug! #zahl!`)
	// placeholders include the words that export writes without an apostrophe if a device sent them as texts.
	placeholders = wordSet(`nan% inf infinity ovf null nil none undefined n/a n.a. na k.a. unavailable unknown - -- --- – — ? \n`)

	withPoint = regexp.MustCompile(`^[-+]?(?:(?:\d+|[1-9]\d{0,2}(?:[, '’]\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3})(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?$`)
	withComma = regexp.MustCompile(`^[-+]?(?:(?:\d+|[1-9]\d{0,2}(?:[. '’]\d{3})+)(?:,\d*)?|,\d+)(?:[eE][-+]?\d+)?$`)

	ungroupPoint = strings.NewReplacer(",", "", " ", "", "'", "", "’", "")
	ungroupComma = strings.NewReplacer(".", "", " ", "", "'", "", "’", "", ",", ".")
)

// parseCell takes a cell apart that is not empty.
func parseCell(text string) cell {
	if c, ok := parseSimpleNumber(text); ok {
		return c
	}
	if len(text) > 1 && text[0] == '\'' {
		return cell{kind: markedTextCell}
	}
	lower := strings.ToLower(text)
	switch {
	case booleans[lower] != "":
		return cell{kind: numberCell, number: booleans[lower], point: true, comma: true}
	case failures[lower]:
		return cell{kind: failedCell}
	case placeholders[lower]:
		return cell{kind: placeholderCell}
	}
	if first, _ := utf8.DecodeRuneInString(text); unicode.IsLetter(first) {
		return cell{kind: textCell}
	}
	c := splitNumber(plainCharacters(text))
	c.respelled = c.respelled || strings.ContainsFunc(text, func(r rune) bool { return r > '9' && unicode.IsDigit(r) })
	if simple, ok := parseSimpleNumber(c.number); ok {
		c.point, c.comma = simple.point, simple.comma
	} else {
		c.point, c.comma = withPoint.MatchString(c.number), withComma.MatchString(c.number)
	}
	if !c.point && !c.comma {
		return cell{kind: textCell}
	}
	return c
}

// parseSimpleNumber reads the usual numbers quickly: digits with at most one mark between them.
func parseSimpleNumber(text string) (cell, bool) {
	whole, rest := cutDigits(strings.TrimPrefix(text, "-"))
	if whole == "" {
		return cell{}, false
	}
	c := cell{kind: numberCell, number: text, point: true, comma: true}
	if rest == "" {
		return c, true
	}
	if rest[0] != '.' && rest[0] != ',' || !isDigits(rest[1:]) {
		return cell{}, false
	}
	couldBeGroup := len(rest) == 4 && len(whole) <= 3 && whole[0] != '0'
	c.point, c.comma = rest[0] == '.' || couldBeGroup, rest[0] == ',' || couldBeGroup
	return c, true
}

// splitNumber separates the sign, the digits and the unit. It does not check the digits.
func splitNumber(text string) cell {
	c := cell{kind: numberCell}
	sign := ""
	if len(text) > 2 && text[0] == '(' && text[len(text)-1] == ')' { // as accountants write it
		sign, text, c.respelled = "-", strings.TrimSpace(text[1:len(text)-1]), true
	} else if text != "" && (text[0] == '-' || text[0] == '+') {
		sign, text = text[:1], text[1:]
	}
	if currency, size := utf8.DecodeRuneInString(text); unicode.Is(unicode.Sc, currency) {
		c.unit, text = text[:size], strings.TrimSpace(text[size:])
	}
	end := numberLength(text)
	digits, rest := strings.TrimSpace(text[:end]), text[end:]
	if after, ok := strings.CutPrefix(rest, "-"); ok && sign == "" && (after == "" || after[0] == ' ') { // as SAP writes it
		sign, rest, c.respelled = "-", strings.TrimSpace(after), true
	}
	if rest != "" && (c.unit != "" || !looksLikeUnit(rest, strings.HasSuffix(text[:len(text)-len(rest)], " "))) {
		return cell{}
	}
	c.number, c.unit = sign+digits, c.unit+rest
	return c
}

// numberLength returns how many bytes at the start of text can belong to a number.
func numberLength(text string) int {
	unsigned := strings.TrimPrefix(text, "-")
	rest := strings.TrimLeft(unsigned, "0123456789., '’")
	if len(rest) > 1 && (rest[0] == 'e' || rest[0] == 'E') {
		if exponent, after := cutDigits(strings.TrimLeft(rest[1:], "+-")); exponent != "" {
			rest = strings.TrimLeft(after, " ")
		}
	}
	return len(text) - len(rest)
}

// canonical returns the number as strconv reads it.
func (c cell) canonical(decimalComma bool) string {
	if decimalComma {
		return ungroupComma.Replace(c.number)
	}
	for i := range len(c.number) {
		if b := c.number[i]; !isDigit(b) && b != '.' && b != '-' {
			return ungroupPoint.Replace(c.number)
		}
	}
	return c.number
}

// plainCharacters replaces typographic blanks and signs, and the digits of other scripts.
func plainCharacters(text string) string {
	if utf8.RuneCountInString(text) == len(text) {
		return text
	}
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r >= '！' && r <= '～': // full width
			return r - '！' + '!'
		case unicode.IsSpace(r):
			return ' '
		case r == '−', r == '–', r == '‑':
			return '-'
		case r == '٫':
			return '.'
		case unicode.Is(unicode.Cf, r): // such as the marks of direction that Windows puts into dates
			return -1
		}
		for _, zero := range "٠۰०" {
			if r >= zero && r <= zero+9 {
				return r - zero + '0'
			}
		}
		return r
	}, text))
}

// A decimalSurvey finds a file's decimal mark.
type decimalSurvey struct {
	proved   string // by the first number that can be read in only one way; a number that contradicts it is a mistake
	doubtful string // the first number whose value depends on the mark
}

func (s *decimalSurvey) add(c cell, separator byte) {
	if s.proved != "" {
		return
	}
	switch {
	case !c.comma:
		s.proved = "point"
	case c.mayBeAddress():
	case !c.point:
		s.proved = "comma"
	case s.doubtful != "":
	case strings.Contains(c.number, ","), strings.Contains(c.number, ".") && separator != ',':
		s.doubtful = c.number // where commas separate cells, a point is decimal
	}
}

// mayBeAddress reports whether the cell is like 10.200.100.100, which proves nothing.
func (c cell) mayBeAddress() bool {
	return strings.Count(c.number, ".") > 1 && !strings.Contains(c.number, ",")
}

// decide returns the mark, or a question.
func (s *decimalSurvey) decide() (string, error) {
	switch {
	case s.proved != "":
		return s.proved, nil
	case s.doubtful == "":
		return "point", nil
	}
	return "", &Question{Option: "decimal", Answers: []string{"point", "comma"},
		Text: "Is " + quote(s.doubtful) + " from a file whose decimal mark is the point (point) or the comma (comma)?"}
}
