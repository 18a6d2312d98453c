package readingfile

import (
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A localZone converts the times on a zone's clock. It remembers the offsets around one day.
type localZone struct {
	*time.Location
	day           int64
	known         bool
	before, after int64
}

func (z *localZone) offsetAt(seconds int64) int64 {
	_, offset := time.Unix(seconds, 0).In(z.Location).Zone()
	return int64(offset)
}

// instants returns when the clock showed a time. The two differ if it did so twice. If the
// clock skipped the time, exists is false, and the offset before the change applies.
func (z *localZone) instants(clock int64) (first, second int64, exists bool) {
	if !z.known || z.day != clock/day {
		z.day, z.known = clock/day, true
		z.before, z.after = z.offsetAt((z.day-1)*day), z.offsetAt((z.day+2)*day)
	}
	first, second = clock-z.before, clock-z.after
	if first == second {
		return first, first, true
	}
	switch before, after := z.offsetAt(first) == z.before, z.offsetAt(second) == z.after; {
	case before && after:
		return first, second, true
	case after:
		return second, second, true
	default:
		return first, first, before
	}
}

// steps counts how the times in successive rows compare.
type steps struct {
	rows      int
	last      time.Time
	forward   int
	back      int
	same      int
	forwardAt int // the row of the last such step
	backAt    int
	sameAt    int
}

func (s *steps) add(t time.Time, row int) {
	switch {
	case s.rows == 0:
	case t.After(s.last):
		s.forward++
		s.forwardAt = row
	case t.Before(s.last):
		s.back++
		s.backAt = row
	default:
		s.same++
		s.sameAt = row
	}
	s.rows++
	s.last = t
}

// A repeatedHour is the rows of a sequence that fall into an hour that the clock showed twice.
type repeatedHour struct {
	steps
	example string
	zone    *time.Location
	at      Place
}

// A sequence is rows that a file has in the order of time, or newest first: those of one
// device or series, or all of them. Their order tells the two repeated hours apart.
type sequence struct {
	steps                         // of the rows outside repeated hours
	hours map[int64]*repeatedHour // by changeKey
}

// changeKey identifies the change of the clock that repeats a time.
func changeKey(first time.Time) int64 {
	_, end := first.ZoneBounds()
	return end.Unix()
}

// addRepeated records a row whose time occurs twice. first is the earlier one, in its zone.
func (s *sequence) addRepeated(first time.Time, r *row, cell string) {
	if s.hours == nil {
		s.hours = map[int64]*repeatedHour{}
	}
	key := changeKey(first)
	if s.hours[key] == nil {
		s.hours[key] = &repeatedHour{example: strings.Clone(safetext.Chars(cell, 60)), zone: first.Location(), at: r.Place}
	}
	s.hours[key].add(first, r.index)
}

// turn returns the row at which the sequence passes from one repeated hour to the other.
// ok is false unless the clock goes against the sequence's direction exactly once.
func (s *sequence) turn(key int64) (row int, newestFirst, ok bool) {
	h := s.hours[key]
	if h == nil {
		return 0, false, false
	}
	newestFirst = s.back > s.forward || s.back == s.forward && h.back > h.forward
	against, at := h.back, h.backAt
	if newestFirst {
		against, at = h.forward, h.forwardAt
	}
	if h.rows == 2 && h.same == 1 { // hourly readings
		return h.sameAt, newestFirst, true
	}
	return at, newestFirst, against == 1
}

// isSecondHour reports whether a row of a sequence belongs to the second of two repeated hours.
func (f *File) isSecondHour(s *sequence, key int64, row int) (second, settled bool) {
	turn, newestFirst, ok := s.turn(key)
	if !ok && f.isSorted() && f.all.hours[key] != nil && f.all.hours[key].same != f.all.hours[key].rows-1 {
		turn, newestFirst, ok = f.all.turn(key) // the rows of other devices show where the clock went back
	}
	if !ok {
		return f.options.RepeatedHour == "second", false
	}
	return (row >= turn) != newestFirst, true
}

// isSorted reports whether all rows of the file are in one order of time.
func (f *File) isSorted() bool { return (f.all.forward == 0) != (f.all.back == 0) }

// askAboutRepeatedHours returns a question if the order of the rows leaves a time ambiguous.
func (f *File) askAboutRepeatedHours() error {
	var open *repeatedHour
	for _, s := range f.streams {
		for key, hour := range s.hours {
			_, settled := f.isSecondHour(&s.sequence, key, 0)
			if !settled && (open == nil || hour.at.Line < open.at.Line) {
				open = hour
			}
		}
	}
	if open == nil || f.options.RepeatedHour != "" {
		return nil
	}
	return &Question{Option: "repeated-hour", Answers: []string{"first", "second"}, Text: fmt.Sprintf(
		"%s in %s occurs twice in the time zone %s, where the clocks went back. If the logger ignores summer time, "+
			"give its offset instead, as in --zone +01:00. Is it before the change (first) or after it (second)?",
		quote(open.example), open.at, open.zone)}
}
