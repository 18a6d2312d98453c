package readingfile

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Utility companies write the date in one column and the time of day in another, under any title. A column
// of times of day is used as the row's time if its title says that an interval starts or ends there, or if
// it distinguishes rows of one date. So the sunrise in a file of days stays a value.

var (
	startWords = wordSet("start starttime begin beginning from von ab beginn startzeit début debut inicio desde inizio van")
	endWords   = wordSet("end endtime ending to until bis ende endzeit fin hasta fine tot")
	hourWords  = wordSet("hour stunde heure hora uur")

	// clockRange matches an interval such as 10:00 - 10:15, and captures its start.
	clockRange = regexp.MustCompile(`^(\d\d?:\d\d) ?[-–] ?\d\d?:\d\d$`)

	// errClockFound ends a first pass that has to start again, because it mistook a time of day for a value.
	errClockFound = errors.New("a column has the time of day")
)

// hasWord reports whether one of the words is in a title.
func hasWord(title string, words map[string]bool) bool {
	parts := strings.FieldsFunc(strings.ToLower(title), func(c rune) bool { return !unicode.IsLetter(c) })
	return slices.ContainsFunc(parts, func(part string) bool { return words[part] })
}

// findInterval uses the start of an interval as the time if a header has no other time, as in von;bis;kWh.
func (t *table) findInterval(columns []role) {
	if slices.Contains(columns, timeRole) || slices.Contains(columns, dateRole) {
		return
	}
	if slices.ContainsFunc(t.titles, func(title string) bool { return title != "" && isDigit(title[0]) }) {
		return // a caption that names the period
	}
	start := slices.IndexFunc(t.titles, func(title string) bool { return hasWord(title, startWords) })
	end := slices.IndexFunc(t.titles, func(title string) bool { return hasWord(title, endWords) })
	if start == none || end <= start || strings.ContainsAny(t.titles[start], "0123456789") {
		return
	}
	columns[start] = timeRole
	t.byInterval = true
	t.notes = append(t.notes, fmt.Sprintf("The time is from the column %s; name another with --time-column", quote(t.titles[start])))
}

// startOfRange returns the start of a cell such as 10:00 - 10:15, and any other cell as it is.
func startOfRange(cell string) string {
	if match := clockRange.FindStringSubmatch(cell); match != nil {
		return match[1]
	}
	return cell
}

// clockCell returns a cell, with a whole number under a title such as Hour as a time of day.
func (r *row) clockCell(column int) string {
	cell := r.cell(column)
	if cell == "" || len(cell) > 2 || !isDigits(cell) {
		return cell
	}
	first, _, _ := strings.Cut(strings.ToLower(r.table.titles[column]), " ")
	if !hourWords[first] {
		return cell
	}
	return cell + ":00"
}

// findClockColumn looks in a table's first row of data for the time of day that its date lacks.
func (w *walker) findClockColumn() {
	r, t := &w.row, w.row.table
	g := &t.groups[0]
	if len(t.groups) > 1 || g.date != none && g.time != none || w.file.options.TimeColumn != "" || t.marksTexts() || t.isInflux() {
		return
	}
	dateColumn := max(g.date, g.time)
	date, atMidnight := strings.CutSuffix(r.cell(dateColumn), " 00:00:00")
	if findClock(date) >= 0 {
		return
	}
	for i, title := range t.titles {
		isName := i == t.zone || i == t.device || i == t.entity || slices.Contains(t.series, i)
		if i == dateColumn || isName || title == "" || !w.file.isClockOf(date, r.clockCell(i)) {
			continue
		}
		if hasWord(title, startWords) && (len(t.clocks) == 0 || !hasWord(t.titles[t.clocks[0]], startWords)) {
			t.clocks = slices.Insert(t.clocks, 0, i)
		} else {
			t.clocks = append(t.clocks, i)
		}
	}
	for _, i := range t.clocks {
		title := t.titles[i]
		// A date at midnight may be the first of a column that has its own times of day.
		byTitle := !atMidnight && (hasWord(title, startWords) || hasWord(title, endWords))
		if byTitle || w.file.clockTitles[title] {
			t.useClock(dateColumn, i, &w.file.options)
			w.readTimes()
			return
		}
	}
}

// isClockOf reports whether a cell is a time of day, alone or on that date.
func (f *File) isClockOf(date, cell string) bool {
	start := findClock(cell)
	if start < 0 || start > 0 && !strings.HasPrefix(cell, date) && !strings.HasPrefix(cell, "1899-") {
		return false
	}
	return f.readTime(date, startOfRange(cell)).ok
}

// useClock makes a column the time of day of the table's only group.
func (t *table) useClock(date, clock int, o *Options) {
	g := &t.groups[0]
	g.date, g.time = date, clock
	g.zone = cmp.Or(zoneIn(t.titles[clock], o), g.zone)
	g.values = slices.DeleteFunc(g.values, func(c column) bool { return c.index == clock })
	t.clocks = nil
	t.clockNote = fmt.Sprintf("The time of day is from the column %s. Name another with --time-column, or %s for none",
		quote(t.titles[clock]), quote(t.titles[date]))
}

// maxClockTitles bounds how often the first pass starts again.
const maxClockTitles = 4

// watchClocks returns errClockFound if a row has the date of its stream's previous row, and another time of day.
func (s *surveyor) watchClocks(r *row, of *stream) error {
	if len(r.table.clocks) == 0 || len(s.clockTitles) == maxClockTitles {
		return nil
	}
	cells := []string{strings.Clone(r.times[0].cell)}
	before := of.lastClocks
	for n, i := range r.table.clocks[:min(len(r.table.clocks), maxClockTitles)] {
		cell := r.clockCell(i)
		if !s.isClockOf(strings.TrimSuffix(cells[0], " 00:00:00"), cell) {
			return nil
		}
		if n+1 < len(before) && before[0] == cells[0] && before[n+1] != cell {
			s.clockTitles[r.table.titles[i]] = true
			return errClockFound
		}
		cells = append(cells, strings.Clone(cell))
	}
	of.lastClocks = cells
	return nil
}
