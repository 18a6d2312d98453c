package jsonata

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A marker is a part of a date picture (XPath Functions 3.1, 9.8): a component such as
// [M01], or the text between two.
type marker struct {
	text      string
	component byte   // 0: it is text
	names     string // N, n or Nn: it is written as a name
	number    integerPicture
	most      int  // characters; 0: any number
	zulu      bool // UTC is written as Z
}

// presentations has each component with its default presentation.
var presentations = map[byte]string{
	'Y': "1", 'M': "1", 'D': "1", 'd': "1", 'F': "n", 'W': "1", 'w': "1", 'X': "1", 'x': "1",
	'H': "1", 'h': "1", 'P': "n", 'm': "01", 's': "01", 'f': "1", 'Z': "01:01", 'z': "01:01", 'C': "n", 'E': "n",
}

func parseDatePicture(picture string) (all []marker) {
	for picture != "" {
		var m marker
		if rest, ok := strings.CutPrefix(picture, "[["); ok {
			m.text, picture = "[", rest
		} else if picture[0] != '[' {
			text, _, _ := strings.Cut(picture, "[")
			m.text, picture = strings.ReplaceAll(text, "]]", "]"), picture[len(text):]
		} else if inner, rest, ok := strings.Cut(picture[1:], "]"); ok {
			m, picture = parseMarker(strings.Join(strings.Fields(inner), "")), rest
		} else {
			panic(fail("the date picture has a [ without a ]"))
		}
		all = append(all, m)
	}
	return all
}

func parseMarker(s string) (m marker) {
	if s == "" || presentations[s[0]] == "" {
		panic(fail("[%.20s] is not a component of a date", s))
	}
	m.component, s = s[0], s[1:]
	fewest := 0
	if i := strings.LastIndexByte(s, ','); i >= 0 {
		from, to, _ := strings.Cut(s[i+1:], "-")
		s, fewest, m.most = s[:i], parseWidth(from), parseWidth(to)
	}
	var modifier byte
	if n := len(s) - 1; n > 0 && strings.Contains("atco", s[n:]) {
		s, modifier = s[:n], s[n]
	}
	s = cmp.Or(s, presentations[m.component])
	if s == "N" || s == "n" || s == "Nn" || strings.IndexByte("PCE", m.component) >= 0 {
		if strings.IndexByte("MxFPCE", m.component) < 0 {
			panic(fail("the component [%c] has no names", m.component))
		}
		m.names = s
		return m
	}
	m.number = parseIntegerPicture(s)
	m.number.ordinal, m.zulu = modifier == 'o', modifier == 't'
	d := &m.number.digits
	optional := d.places - d.width
	d.width = max(d.width, fewest)
	if m.component == 'Y' && m.most > 0 {
		d.width = m.most
	} else if m.component == 'Y' && d.width+optional > 1 {
		m.most = d.width + optional
	}
	return m
}

func parseWidth(s string) int {
	n, err := strconv.ParseUint(s, 10, 8)
	if err != nil && s != "" && s != "*" {
		panic(fail("a width in a date picture must be * or 0 to 255, not %.20q", s))
	}
	return int(n)
}

// value returns the component of t as a number.
func (m marker) value(t time.Time) int {
	weekday := cmp.Or(int(t.Weekday()), 7)
	thursday := t.AddDate(0, 0, 4-weekday) // a week belongs to the month and year of its Thursday
	switch m.component {
	case 'Y':
		if m.most > 0 && m.most < 9 {
			return t.Year() % int(math.Pow10(m.most))
		}
		return t.Year()
	case 'M':
		return int(t.Month())
	case 'D':
		return t.Day()
	case 'd':
		return t.YearDay()
	case 'F':
		return weekday
	case 'X':
		return thursday.Year()
	case 'x':
		return int(thursday.Month())
	case 'W':
		return (thursday.YearDay() + 6) / 7
	case 'w':
		return (thursday.Day() + 6) / 7
	case 'H':
		return t.Hour()
	case 'h':
		return cmp.Or(t.Hour()%12, 12)
	case 'P':
		return t.Hour()/12 + 1
	case 'm':
		return t.Minute()
	case 's':
		return t.Second()
	}
	return t.Nanosecond() / 1e6
}

// name returns the name of a value of the component, counted from 1.
func (m marker) name(v int) (s string) {
	switch m.component {
	case 'C', 'E':
		return "ISO"
	case 'P':
		s = []string{"pm", "am"}[v%2]
	case 'F':
		s = time.Weekday(v % 7).String()
	default:
		s = time.Month(v).String()
	}
	return inCase(s[:min(len(s), cmp.Or(m.most, len(s)))], m.names)
}

func (m marker) format(t time.Time) string {
	_, offset := t.Zone()
	switch {
	case m.component == 0:
		return m.text
	case m.names != "":
		return m.name(m.value(t))
	case m.component != 'Z' && m.component != 'z':
		return m.number.format(float64(m.value(t)))
	case m.zulu && offset == 0:
		return "Z"
	}
	sign := "+"
	if offset < 0 {
		sign, offset = "-", -offset
	}
	if m.component == 'z' {
		sign = "GMT" + sign
	}
	switch hours, minutes, d := offset/3600, offset/60%60, m.number.digits; {
	case d.width == 0 || d.width > 4:
		panic(fail("a time zone must be written with 1 to 4 digits"))
	case d.width > 2 || len(d.separators) > 0:
		return sign + m.number.format(float64(100*hours+minutes))
	case minutes == 0:
		return sign + m.number.format(float64(hours))
	default:
		return fmt.Sprintf("%s%s:%02d", sign, m.number.format(float64(hours)), minutes)
	}
}

// maxMillis is the range of a JavaScript date.
const maxMillis = 8.64e15

func fromMillis(r *run, a arguments) any {
	if math.Abs(a.number(0, 0)) > maxMillis {
		panic(fail("$fromMillis: the time must be within %g milliseconds of 1970", maxMillis))
	}
	offset, rest := readZone(strings.ToLower(a.text(2)))
	if rest != "" {
		panic(fail(`$fromMillis: the time zone must be an offset such as "+0530", not %.40q`, a.text(2)))
	}
	t := time.UnixMilli(int64(a.number(0, 0))).In(time.FixedZone("", offset))
	if a[1] == nothing {
		return r.keep(t.Format("2006-01-02T15:04:05.000Z07:00"))
	}
	var b strings.Builder
	for _, m := range parseDatePicture(a.text(1)) {
		r.put(&b, m.format(t))
	}
	return b.String()
}
