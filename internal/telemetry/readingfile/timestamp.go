package readingfile

import (
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/zones"
)

const (
	day = 24 * 60 * 60 // seconds

	// A number between these is a spreadsheet's count of days: from 1970 to 2173.
	minSerial = 25_569
	maxSerial = 100_000
)

// A timestamp is a time as a cell has it. It may still lack its zone, and the order of its date.
type timestamp struct {
	// seconds count from 1970 on the clock of the zone. With an open date, they count from midnight.
	seconds int64
	nanos   int
	offset  int  // seconds east of UTC, if zoned
	zoned   bool // the cell says its offset
	date    openDate
	compact bool // it has only digits, as in 202505201000 or a day number
}

// parseTimestamp reads a date with an optional time of day and offset, or a number that is a time.
func parseTimestamp(cell string, date1904 bool, now time.Time) (timestamp, bool) {
	if len(cell) >= len("2006-01-02T15:04:05Z") && cell[10] == 'T' && cell[len(cell)-1] == 'Z' {
		if t, err := time.Parse(time.RFC3339, cell); err == nil {
			return timestamp{seconds: t.Unix(), nanos: t.Nanosecond(), zoned: true}, true
		}
	}
	cell = strings.ToLower(strings.TrimPrefix(plainCharacters(cell), "'"))
	whole, rest := cutDigits(cell)
	switch {
	case whole != "" && rest == "":
		return parseNumericTime(whole, "", date1904, now)
	case whole != "" && (rest[0] == '.' || rest[0] == ',') && isDigits(rest[1:]):
		return parseNumericTime(whole, rest[1:], date1904, now)
	case len(whole) == 8 || len(whole) == 14:
		cell = expandCompact(whole, rest)
	}
	var t timestamp
	date, ok := t.cutClock(cell)
	if !ok {
		return t, false
	}
	return t, t.readDate(date, len(date) == len(cell), now)
}

// expandCompact adds the separators to the basic format of ISO 8601, as in 20250520T100000Z.
func expandCompact(digits, rest string) string {
	date := digits[:4] + "-" + digits[4:6] + "-" + digits[6:8] + " "
	rest = digits[8:] + strings.TrimLeft(rest, "t_- ")
	switch clock, zone := cutDigits(rest); len(clock) {
	case 4:
		return date + clock[:2] + ":" + clock[2:] + zone
	case 6:
		return date + clock[:2] + ":" + clock[2:4] + ":" + clock[4:] + zone
	}
	return date + rest
}

// compactLayouts are the dates that are written with digits only, by their length.
var compactLayouts = map[int]string{8: "20060102", 10: "2006010215", 12: "200601021504", 14: "20060102150405", 17: "20060102150405"}

// parseNumericTime reads a compact date, a spreadsheet's day number, or a time since 1970.
func parseNumericTime(whole, fraction string, date1904 bool, now time.Time) (timestamp, bool) {
	number, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return timestamp{}, false
	}
	couldBeSeconds := len(whole) == 10 && number <= now.Unix()+day
	if layout, ok := compactLayouts[len(whole)]; ok && !couldBeSeconds && (fraction == "" || len(whole) == 14) {
		if t, err := time.Parse(layout, whole[:len(layout)]); err == nil && t.Year() >= 1970 && t.Year() < 2200 {
			return timestamp{seconds: t.Unix(), nanos: nanoseconds(whole[len(layout):] + fraction), compact: true}, true
		}
	}
	if number >= minSerial && number < maxSerial {
		days, _ := strconv.ParseFloat(whole+"."+fraction, 64) // they are digits
		precision := time.Second
		if len(fraction) >= 10 {
			precision = time.Millisecond
		}
		t := serialTime(days, date1904, precision)
		return timestamp{seconds: t.Unix(), nanos: t.Nanosecond(), compact: true}, true
	}
	// Seconds, then milliseconds and so on. The latter start in 1990, because a smaller
	// number is more likely a compact date in a form that is not known here.
	earliest := int64(1e8)
	for decimals := 0; decimals <= 9 && decimals < len(whole); decimals += 3 {
		if number >= earliest && number < 1e10 {
			return timestamp{seconds: number, nanos: nanoseconds(whole[len(whole)-decimals:] + fraction), zoned: true}, true
		}
		number /= 1000
		earliest = 631_152_000
	}
	return timestamp{}, false
}

// serialTime converts a spreadsheet's day number, whose fraction is rarely exact.
func serialTime(days float64, date1904 bool, precision time.Duration) time.Time {
	epoch := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	if date1904 {
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	whole, fraction := math.Modf(days)
	return epoch.AddDate(0, 0, int(whole)).Add(time.Duration(fraction * day * 1e9).Round(precision))
}

// nanoseconds converts the decimals of a second.
func nanoseconds(decimals string) (n int) {
	for i := range 9 {
		n *= 10
		if i < len(decimals) {
			n += int(decimals[i] - '0')
		}
	}
	return n
}

// cutClock reads the time of day and its zone, and returns the rest of the cell.
func (t *timestamp) cutClock(cell string) (date string, ok bool) {
	start := findClock(cell)
	if start < 0 {
		return cell, true
	}
	if strings.HasSuffix(cell[:start], "+") {
		return "", false // an offset without a time of day
	}
	var clock []int
	rest := ":" + cell[start:]
	for len(clock) < 3 && strings.HasPrefix(rest, ":") {
		var digits string
		digits, rest = cutDigits(rest[1:])
		if digits == "" || len(digits) > 2 {
			return "", false
		}
		clock = append(clock, atoi(digits))
	}
	if len(clock) == 3 && len(rest) > 1 && strings.Contains(".,:", rest[:1]) && isDigits(rest[1:2]) {
		var decimals string
		decimals, rest = cutDigits(rest[1:])
		t.nanos = nanoseconds(decimals)
	}
	rest, clock[0], ok = cutMeridiem(strings.TrimLeft(rest, " "), clock[0])
	if !ok || !t.setClock(clock) {
		return "", false
	}
	rest, ok = t.cutZone(rest)
	if rest == "" {
		return cell[:start], ok
	}
	return cell[:start] + " " + rest, ok
}

// findClock returns where one or two digits precede a colon, or -1.
func findClock(cell string) int {
	digits := 0
	for i := range len(cell) {
		switch {
		case isDigit(cell[i]):
			digits++
		case cell[i] == ':' && (digits == 1 || digits == 2):
			return i - digits
		default:
			digits = 0
		}
	}
	return -1
}

// setClock takes the hour, the minute and perhaps the second. 24:00 is the end of the day.
func (t *timestamp) setClock(clock []int) bool {
	var parts [3]int
	copy(parts[:], clock)
	t.seconds = int64(parts[0]*3600 + parts[1]*60 + parts[2])
	return parts[1] < 60 && parts[2] < 60 && t.seconds <= day
}

// cutMeridiem removes AM or PM from the start of text, and returns the hour from 0 to 23.
func cutMeridiem(text string, hour int) (rest string, hour24 int, ok bool) {
	if text == "" || text[0] != 'a' && text[0] != 'p' {
		return text, hour, true
	}
	for _, suffix := range []string{"m", ".m.", ". m."} {
		rest, found := strings.CutPrefix(text[1:], suffix)
		if !found {
			continue
		}
		hour24 = hour % 12
		if text[0] == 'p' {
			hour24 += 12
		}
		return strings.TrimLeft(rest, " "), hour24, hour <= 12
	}
	return text, hour, true
}

// zoneHours has the offsets of the abbreviations that have one usual meaning.
var zoneHours = map[string]int{
	"z": 0, "utc": 0, "gmt": 0, "wet": 0, "west": 1, "cet": 1, "mez": 1, "cest": 2, "mesz": 2, "eet": 2, "eest": 3, "jst": 9,
	"edt": -4, "est": -5, "cdt": -5, "mdt": -6, "mst": -7, "pdt": -7, "pst": -8,
}

// cutZone reads an offset, an abbreviation, or both from the start of text.
func (t *timestamp) cutZone(text string) (rest string, ok bool) {
	if name, after := cutLetters(text); name != "" {
		hours, known := zoneHours[name]
		if !known {
			return text, true
		}
		t.offset, t.zoned = hours*3600, true
		text = strings.TrimLeft(after, " ")
	}
	if text == "" || text[0] != '+' && text[0] != '-' {
		return text, true
	}
	hours, rest := cutDigits(text[1:])
	minutes := ""
	if len(hours) == 4 {
		hours, minutes = hours[:2], hours[2:]
	} else if strings.HasPrefix(rest, ":") {
		minutes, rest = cutDigits(rest[1:])
	}
	if hours == "" || len(hours) > 2 || len(minutes) > 2 || atoi(hours) > 14 || atoi(minutes) > 59 {
		return "", false
	}
	t.offset, t.zoned = atoi(hours)*3600+atoi(minutes)*60, true
	if text[0] == '-' {
		t.offset = -t.offset
	}
	// JavaScript, Java and Go add the zone's name.
	rest = strings.TrimLeft(rest, " ")
	if name, after := cutLetters(rest); name != "" && after == "" || strings.HasPrefix(rest, "(") || strings.HasPrefix(rest, "[") {
		return "", true
	}
	return rest, true
}

// ParseZone returns the time zone with a name such as Europe/Berlin, or an offset such as +01:00.
func ParseZone(name string) (*time.Location, error) {
	zone, err := zones.Load(name)
	if err == nil {
		return zone, nil
	}
	var t timestamp
	if rest, ok := t.cutZone(strings.ToLower(name)); ok && rest == "" && t.zoned {
		return time.FixedZone(name, t.offset), nil
	}
	return nil, err
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isDigits(text string) bool {
	digits, rest := cutDigits(text)
	return digits != "" && rest == ""
}

func cutDigits(text string) (digits, rest string) {
	i := 0
	for i < len(text) && isDigit(text[i]) {
		i++
	}
	return text[:i], text[i:]
}

func cutLetters(text string) (letters, rest string) {
	rest = strings.TrimLeftFunc(text, unicode.IsLetter)
	return text[:len(text)-len(rest)], rest
}

// atoi converts a few digits.
func atoi(digits string) (n int) {
	for i := range len(digits) {
		n = n*10 + int(digits[i]-'0')
	}
	return n
}
