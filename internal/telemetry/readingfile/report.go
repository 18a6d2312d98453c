package readingfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	maxExamples = 3  // places of a reason or a note
	maxNotes    = 50 // different ones
)

// A Report accounts for a file.
type Report struct {
	// Rows are the non-empty rows below a header, and readings above it. A row counts as stored if any of its readings
	// is stored, and otherwise as already there if any reading is already there.
	Rows Counts `json:"rows"`
	// Readings are the cells with values in the rows that have a time.
	Readings Counts    `json:"readings"`
	Skipped  []Skipped `json:"skipped"`
	Notes    []Note    `json:"notes"`
}

// ReasonDiffers is the Reason of skipped readings whose times have another value in the history.
const ReasonDiffers = string(reading.Differs)

// LeftOut counts the values of the file that the history did not get. A row without a time counts as one.
func (r Report) LeftOut() (n int64) {
	for _, s := range r.Skipped {
		if !slices.ContainsFunc(harmlessReasons, func(why *reason) bool { return why.code == s.Reason }) {
			n += s.Readings + s.Rows
		}
	}
	return n
}

// Counts add up to their total, unless the import has stopped early.
type Counts struct {
	Total        int64 `json:"total"`
	Stored       int64 `json:"stored"`
	Replaced     int64 `json:"replaced,omitempty"` // of the stored readings, those that have taken the place of other values
	AlreadyThere int64 `json:"already_there"`
	Skipped      int64 `json:"skipped"`
}

// Skipped is either whole rows or readings that were left out for one reason.
type Skipped struct {
	Reason   string  `json:"reason"`
	Message  string  `json:"message"`
	Rows     int64   `json:"rows"`
	Readings int64   `json:"readings"`
	Examples []Place `json:"examples"`
}

// String returns a sentence for a person.
func (s Skipped) String() string {
	count, noun := s.Readings, "reading"
	if s.Rows > 0 {
		count, noun = s.Rows, "row"
	}
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprintf("Skipped %d %s (%s): %s.", count, noun, listPlaces(s.Examples), s.Message)
}

// A Note says what was renamed or interpreted.
type Note struct {
	Message  string  `json:"message"`
	Count    int64   `json:"count"`
	Examples []Place `json:"examples"`
}

// String returns a sentence for a person.
func (n Note) String() string {
	switch {
	case len(n.Examples) == 0:
		return n.Message + "."
	case n.Count > int64(len(n.Examples)):
		return fmt.Sprintf("%s (%d times, as in %s).", n.Message, n.Count, listPlaces(n.Examples))
	}
	return fmt.Sprintf("%s (%s).", n.Message, listPlaces(n.Examples))
}

func listPlaces(places []Place) string {
	var texts []string
	for _, at := range places {
		texts = append(texts, at.String())
	}
	return strings.Join(texts, ", ")
}

func addExample(examples []Place, at Place) []Place {
	if len(examples) == maxExamples || slices.Contains(examples, at) {
		return examples
	}
	return append(examples, at)
}

// A reason is why something is left out.
type reason struct{ code, message string }

var (
	unitsReason       = &reason{"units", "units or a second header"}
	totalsReason      = &reason{"totals", "totals"}
	remarkReason      = &reason{"remark", "a remark, without time and values"}
	noTimeReason      = &reason{"no_time", "no time, at the end of the table, as totals have"}
	noValuesReason    = &reason{"no_values", "no values"}
	untitledReason    = &reason{"no_title", "the column has no title"}
	noValueReason     = &reason{"no_value", "a word for a missing value, such as nan, null or unavailable, or a formula without a saved result"}
	missingReason     = &reason{string(Missing), `a value that the channel's type states to mean "no reading"`}
	longTextReason    = &reason{"long_text", fmt.Sprintf("a text of more than %d bytes", reading.MaxText)}
	aboveHeaderReason = &reason{"above_header", "it looks like readings, but is above the header; move the header to the top"}
	tooLargeReason    = &reason{"too_large", "a number beyond ±1e100"}
)

// harmlessReasons are those for what is no reading. Any other reason means that a value is missing from the history.
var harmlessReasons = []*reason{unitsReason, totalsReason, remarkReason, noValuesReason, noValueReason, missingReason}

// notes collects notes by topic, each with its first example.
type notes struct {
	all     []Note
	byTopic map[string]int
}

// count adds a case to a topic, and reports whether the topic already has a note. If so,
// the caller need not compose one.
func (n *notes) count(at Place, topic string) bool {
	i, ok := n.byTopic[topic]
	if !ok && len(n.all) > maxNotes {
		i, ok = maxNotes, true
	}
	if ok {
		n.all[i].Count++
		n.all[i].Examples = addExample(n.all[i].Examples, at)
	}
	return ok
}

func (n *notes) add(at Place, topic, format string, args ...any) {
	if n.count(at, topic) {
		return
	}
	if n.byTopic == nil {
		n.byTopic = map[string]int{}
	}
	message := fmt.Sprintf(format, args...)
	if len(n.all) == maxNotes {
		message = "More was renamed or interpreted than can be listed"
	}
	n.byTopic[topic] = len(n.all)
	n.all = append(n.all, Note{Message: message, Count: 1, Examples: []Place{at}})
}

// A tally builds a report.
type tally struct {
	Report
	notes notes
}

func (t *tally) skipRow(why *reason, at Place) {
	t.Rows.Skipped++
	t.skipped(why, at).Rows++
}

func (t *tally) skipReading(why *reason, at Place) {
	t.Readings.Skipped++
	t.skipped(why, at).Readings++
}

func (t *tally) skipped(why *reason, at Place) *Skipped {
	i := slices.IndexFunc(t.Skipped, func(s Skipped) bool { return s.Reason == why.code })
	if i < 0 {
		i = len(t.Skipped)
		t.Skipped = append(t.Skipped, Skipped{Reason: why.code, Message: why.message})
	}
	t.Skipped[i].Examples = addExample(t.Skipped[i].Examples, at)
	return &t.Skipped[i]
}
