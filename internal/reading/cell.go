package reading

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/csvcell"
)

var (
	withPoint = regexp.MustCompile(`^[-+]?(?:(?:\d+|[1-9]\d{0,2}(?:[, '’]\d{3})+)(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?$`)
	withComma = regexp.MustCompile(`^[-+]?(?:(?:\d+|[1-9]\d{0,2}(?:[. '’]\d{3})+)(?:,\d*)?|,\d+)(?:[eE][-+]?\d+)?$`)
	dateTime  = regexp.MustCompile(`^(\d{1,4})([-./]) ?(\d{1,2})[-./] ?(\d{1,4})\.?(?:(?:T|,? +)(.+))?$`)

	typography = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2212", "-")
	ungroup    = map[bool]*strings.Replacer{ // by whether the decimal mark is the comma
		false: strings.NewReplacer(",", "", " ", "", "'", "", "’", ""),
		true:  strings.NewReplacer(".", "", " ", "", "'", "", "’", "", ",", "."),
	}
	words = map[string]float64{"true": 1, "false": 0, "wahr": 1, "falsch": 0, "vrai": 1, "faux": 0, "nan": math.NaN()}
)

// Escape returns a text as a cell that a spreadsheet will neither run nor turn into
// a number or a date. ParseCSV undoes it.
func Escape(text string) string {
	cell := csvcell.Escape(text)
	if strings.HasPrefix(cell, "'") {
		return cell
	}
	first, _ := utf8.DecodeRuneInString(text)
	if _, word := words[strings.ToLower(text)]; word || !unicode.IsLetter(first) {
		return "'" + cell
	}
	return cell
}

// decimalMark returns the decimal mark that a cell proves, or the cell if it can be read both ways.
func decimalMark(cell string) (proved, doubtful string) {
	if !strings.ContainsAny(cell, ".,") || strings.Count(cell, ".") > 1 && !strings.Contains(cell, ",") { // perhaps an address
		return "", ""
	}
	cell = typography.Replace(cell)
	switch point, comma := withPoint.MatchString(cell), withComma.MatchString(cell); {
	case point && comma:
		return "", cell
	case point:
		return "point", ""
	case comma:
		return "comma", ""
	}
	return "", ""
}

func parseCell(cell, decimal string) (number float64, text string, err error) {
	if v, ok := words[strings.ToLower(cell)]; ok {
		return v, "", nil
	}
	form, plain := withPoint, typography.Replace(cell)
	if decimal == "comma" {
		form = withComma
	}
	if form.MatchString(plain) {
		number, _ = strconv.ParseFloat(ungroup[decimal == "comma"].Replace(plain), 64) // Check refuses an overflow
		return number, "", nil
	}
	if other, _ := decimalMark(cell); other != "" {
		return 0, "", fmt.Errorf("%.40q has a decimal %s, and the rest of the file a decimal %s", cell, other, decimal)
	}
	if cell == "'" {
		return 0, cell, nil
	}
	return 0, csvcell.Unescape(cell), nil
}

// dateOrder returns the order that a date proves, or the date if it can be read both ways.
func dateOrder(cell string) (proved, doubtful string) {
	m := dateTime.FindStringSubmatch(typography.Replace(cell))
	if m == nil || len(m[1]) > 2 {
		return "", ""
	}
	switch a, b := atoi(m[1]), atoi(m[3]); {
	case b > 12:
		return "mdy", ""
	case a > 12 || m[2] == ".": // nobody writes the month first with dots
		return "dmy", ""
	case a == b:
		return "", ""
	}
	return "", cell
}

func atoi(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

var clocks = []string{"15:04:05Z07:00", "15:04:05", "15:04", "", "3:04:05PM", "3:04PM", "15:04Z07:00", "15:04:05Z0700", "15:04:05Z07", "15.04.05", "15.04"}

func parseTime(cell string, o CSVOptions) (time.Time, error) {
	t, err := readTime(typography.Replace(cell), o)
	if err == nil && (t.Unix() <= 0 || time.Until(t) > MaxAhead) {
		err = fmt.Errorf("the time %.40q is before 1970 or in the future; check it and --zone", cell)
	}
	return t, err
}

func readTime(cell string, o CSVOptions) (time.Time, error) {
	n, err := strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64)
	if err == nil && n >= 1e8 && !strings.ContainsAny(cell, "eE") { // 1.7E+12 has lost its digits
		return fromEpoch(n), nil
	}
	if err == nil && n > 25569 && n < 1e5 { // a spreadsheet's day number
		cell = time.Unix(int64(math.Round((n-25569)*86400)), 0).UTC().Format(time.DateTime)
	}
	if m := dateTime.FindStringSubmatch(cell); m != nil {
		year, month, day := atoi(m[4]), atoi(m[3]), atoi(m[1])
		if len(m[1]) > 2 {
			year, day = day, year
		} else if o.Dates == "mdy" {
			month, day = day, month
		}
		if year < 100 {
			year += 2000
		}
		clock := strings.Replace(strings.ToUpper(strings.ReplaceAll(m[5], " ", "")), "UTC", "Z", 1)
		for _, layout := range clocks {
			t, err := time.ParseInLocation("2006-1-2T"+layout, fmt.Sprintf("%d-%d-%dT%s", year, month, day, clock), o.Zone)
			if err != nil {
				continue
			}
			if !strings.Contains(layout, "Z") && (t.Add(time.Hour).Hour() == t.Hour() || t.Add(-time.Hour).Hour() == t.Hour()) {
				return t, fmt.Errorf("%.40q occurs twice in %s, where the clocks went back; add its offset, as in +01:00, or give --zone UTC", cell, o.Zone)
			}
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%.40q is not a time; write it as 2026-03-14 15:09:26", cell)
}
