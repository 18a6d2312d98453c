package jsonata

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// isoLayouts are the forms of ISO 8601 that $toMillis reads without a picture. Seconds
// may have a fraction. A time without a zone is UTC.
var isoLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04", time.DateOnly, "2006-01", "2006"}

func toMillis(_ *run, a arguments) any {
	if a[1] != nothing {
		return readDate(strings.ToLower(a.text(0)), parseDatePicture(a.text(1)))
	}
	for _, layout := range isoLayouts {
		if t, err := time.Parse(layout, a.text(0)); err == nil {
			return float64(t.UnixMilli())
		}
	}
	panic(fail("$toMillis: %.40q is not an ISO 8601 time; give a picture for other forms", a.text(0)))
}

// readDate returns the time that s, in lower case, stands for, or nothing if s does not
// fit the picture.
func readDate(s string, picture []marker) any {
	found := map[byte]int{}
	for i, m := range picture {
		rest := strings.TrimPrefix(s, strings.ToLower(m.text))
		if m.component != 0 {
			maxDigits := len(s)
			if i+1 < len(picture) && picture[i+1].isDigits() { // only its width tells where it ends
				maxDigits = m.number.digits.width
			}
			found[m.component], rest = m.read(s, maxDigits)
		}
		if rest == s {
			return nothing
		}
		s = rest
	}
	if s != "" || len(found) == 0 {
		return nothing
	}
	return assemble(found)
}

func (m marker) isDigits() bool {
	return m.number.digits.zero != 0 && m.component != 'Z' && m.component != 'z'
}

// read reads the component from the start of s. If it is not there, rest is s.
func (m marker) read(s string, maxDigits int) (v int, rest string) {
	if m.component == 'Z' || m.component == 'z' {
		return readZone(s)
	}
	if m.names != "" {
		for v := 1; v <= 12; v++ {
			if rest, ok := strings.CutPrefix(s, strings.ToLower(m.name(v))); ok {
				return v, rest
			}
		}
		return 0, s
	}
	f, rest := m.number.read(s, maxDigits)
	if m.component == 'f' {
		f = shift(finite(f), 3-utf8.RuneCountInString(s[:len(s)-len(rest)]))
	}
	if f > 1e6 {
		return 0, s
	}
	return int(f), rest
}

var zoneText = regexp.MustCompile(`^(?:z|(?:gmt)?([-+]?)(?:(\d\d?)[:.]?(\d\d)|(\d\d?)))`)

// readZone reads an offset from UTC from the start of s.
func readZone(s string) (seconds int, rest string) {
	m := zoneText.FindStringSubmatch(s)
	if m == nil {
		return 0, s
	}
	hours, _ := strconv.Atoi(m[1] + m[2] + m[4]) // 0 if there are no digits
	minutes, _ := strconv.Atoi(m[1] + m[3])
	return 3600*hours + 60*minutes, s[len(m[0]):]
}

// assemble makes a time from components. Only the least significant may be missing.
func assemble(c map[byte]int) float64 {
	if _, ok := c['Y']; !ok {
		panic(fail("$toMillis: a picture without the year [Y] is not supported, because expressions have no clock"))
	}
	if day, ok := c['d']; ok {
		c['M'], c['D'] = 1, day
	}
	if hour, ok := c['h']; ok {
		if c['H'] = hour; hour == 12 {
			c['H'] = 0
		}
		if c['P'] == 2 {
			c['H'] += 12
		}
	}
	var missing byte
	for _, component := range []byte("MDHmsf") {
		switch _, ok := c[component]; {
		case ok && missing != 0:
			panic(fail("$toMillis: a picture with [%c] needs [%c] too", component, missing))
		case !ok && (component == 'M' || component == 'D'):
			missing, c[component] = component, 1
		case !ok:
			missing = component
		}
	}
	zone := time.FixedZone("", cmp.Or(c['Z'], c['z']))
	return float64(time.Date(c['Y'], time.Month(c['M']), c['D'], c['H'], c['m'], c['s'], c['f']*1e6, zone).UnixMilli())
}
