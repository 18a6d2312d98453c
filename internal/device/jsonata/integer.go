package jsonata

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A digitPicture is a pattern of digits such as #,##0 (XPath Functions 3.1, 4.6).
type digitPicture struct {
	zero       rune         // of the script; 0: the pattern has no digit
	width      int          // mandatory digits
	places     int          // all digits
	separators map[int]rune // by the number of digits to their right
	interval   int          // at which the separator repeats; 0: it does not
}

func parseDigits(picture string) digitPicture {
	d := digitPicture{separators: map[int]rune{}}
	for _, c := range slices.Backward([]rune(picture)) {
		switch {
		case c == '#':
			d.places++
		case unicode.IsDigit(c):
			first := c
			for unicode.IsDigit(first - 1) {
				first--
			}
			zero := c - (c-first)%10
			if d.zero != 0 && d.zero != zero {
				panic(fail("the picture %.60q mixes digits of different scripts", picture))
			}
			d.zero, d.width, d.places = zero, d.width+1, d.places+1
		default:
			d.separators[d.places] = c
			d.interval = cmp.Or(d.interval, d.places)
		}
	}
	for i := range len(d.separators) {
		if d.separators[(i+1)*d.interval] != d.separators[d.interval] {
			d.interval = 0
		}
	}
	return d
}

// format pads and groups ASCII digits, and writes them in the picture's script.
func (d digitPicture) format(digits string) string {
	digits = strings.Repeat("0", max(d.width-len(digits), 0)) + digits
	var b strings.Builder
	for i, c := range digits {
		right := len(digits) - i
		if d.interval > 0 && right%d.interval == 0 {
			right = d.interval
		}
		if separator, ok := d.separators[right]; ok && i > 0 {
			b.WriteRune(separator)
		}
		b.WriteRune(d.zero + c - '0')
	}
	return b.String()
}

// read reads a number of at most limit digits from the start of s.
func (d digitPicture) read(s string, limit int) (v float64, rest string) {
	rest = s
	separators := slices.Collect(maps.Values(d.separators))
	for i, c := range s {
		if limit > 0 && d.zero <= c && c <= d.zero+9 {
			v, rest, limit = 10*v+float64(c-d.zero), s[i+utf8.RuneLen(c):], limit-1
		} else if !slices.Contains(separators, c) {
			break
		}
	}
	return v, rest
}

// An integerPicture says how to write a whole number.
type integerPicture struct {
	style   string // a or A: letters; i or I: Roman; w, W or Ww: words; "": digits
	digits  digitPicture
	ordinal bool
}

func parseIntegerPicture(picture string) (p integerPicture) {
	if i := strings.LastIndexByte(picture, ';'); i >= 0 {
		picture, p.ordinal = picture[:i], strings.HasPrefix(picture[i+1:], "o")
	}
	switch picture {
	case "a", "A", "i", "I", "w", "W", "Ww":
		p.style = picture
	default:
		if p.digits = parseDigits(picture); p.digits.zero == 0 {
			panic(fail("the picture %.60q must have digits, or be a, A, i, I, w, W or Ww", picture))
		}
	}
	return p
}

func (p integerPicture) format(v float64) (s string) {
	if v < 0 {
		return "-" + p.format(-v)
	}
	switch p.style {
	case "":
		if s = p.digits.format(strconv.FormatFloat(math.Abs(v), 'f', -1, 64)); p.ordinal {
			word := ordinalOf(words(math.Mod(v, 100)))
			s += word[len(word)-2:]
		}
		return s
	case "a", "A":
		s = letters(v)
	case "i", "I":
		s = roman(v)
	default:
		if s = words(v); p.ordinal {
			s = ordinalOf(s)
		}
	}
	return inCase(s, p.style)
}

// inCase gives s, which is in title case, the case of a style such as w, W or Ww.
func inCase(s, style string) string {
	switch style {
	case strings.ToLower(style):
		return strings.ToLower(s)
	case strings.ToUpper(style):
		return strings.ToUpper(s)
	}
	return s
}

// read reads a number from the start of s, which is in lower case. If there is none,
// rest is s.
func (p integerPicture) read(s string, maxDigits int) (v float64, rest string) {
	switch p.style {
	case "a", "A":
		return readLetters(s)
	case "i", "I":
		return readRoman(s)
	case "w", "W", "Ww":
		return readWords(s)
	}
	v, rest = p.digits.read(s, maxDigits)
	if p.ordinal && rest != s && slices.Contains([]string{"st", "nd", "rd", "th"}, rest[:min(2, len(rest))]) {
		rest = rest[2:]
	}
	return v, rest
}

func formatInteger(r *run, a arguments) any {
	return r.keep(parseIntegerPicture(a.text(1)).format(math.Floor(a.number(0, 0))))
}

func parseInteger(_ *run, a arguments) any {
	p := parseIntegerPicture(a.text(1))
	s, negative := strings.CutPrefix(strings.ToLower(a.text(0)), "-")
	v, rest := p.read(s, len(s))
	if rest != "" || s == "" && !strings.EqualFold(p.style, "i") { // the Roman zero is empty
		panic(fail("$parseInteger: %.40q does not fit the picture %.40q", a.text(0), a.text(1)))
	}
	if negative {
		v = -v
	}
	return finite(v)
}
