// Package readingfile reads files of readings as people have them: CSV from loggers,
// spreadsheets and other products, xlsx workbooks, and Parquet.
//
// It streams a file three times, so its memory depends only on the number of channels. The
// first pass finds facts that no single cell shows, such as the order of dates and the units of
// a channel. The second looks for mistakes. The third sends the readings, and accounts for
// every row and every value.
package readingfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

const (
	// MaxChannelColumns is how many columns with readings a file may have. It equals the
	// number of channels that a device may have.
	MaxChannelColumns = 2000
	// MaxChannels is how many channels a file may have.
	MaxChannels = 200_000

	maxNameBytes     = 64 << 20        // of all devices and channels
	maxRepeatedHours = 2 * MaxChannels // of all devices and series
	maxMistakes      = 20              // that are reported
)

// Options give information that a file does not contain.
type Options struct {
	Device       string            // for rows without one
	DeviceColumn string            // its title, if that is not a usual one
	TimeColumn   string            // likewise
	Sheet        string            // the only one to read; "": all that are visible
	Rename       map[string]string // new names for devices, columns and channels
	Units        []string          // to which numbers with a related unit are converted
	Texts        []string          // channels whose cells all stay as they are written
	Numbers      []string          // channels whose cells are numbers wherever they can be
	Dates        string            // "dmy", "mdy" or "ymd"; "": find out
	Decimal      string            // "point" or "comma"; "": find out
	RepeatedHour string            // "first" or "second", where the order of the rows does not tell
	Values       string            // AsSent or AsRecorded; "": ask if that makes a difference
	Zone         *time.Location    // of times for which the file names none; nil: ask if there are any
	Now          time.Time         // required
	// Untrusted refuses Parquet, whose reader allocates what a file asks for. A server must set it.
	Untrusted bool
}

// Validate reports the options that have no valid value.
func (o *Options) Validate() error {
	var all []error
	if o.Dates != "" && !slices.Contains(orderOptions, o.Dates) {
		all = append(all, errors.New("--dates takes dmy, mdy or ymd"))
	}
	if !slices.Contains([]string{"", "point", "comma"}, o.Decimal) {
		all = append(all, errors.New("--decimal takes point or comma"))
	}
	if !slices.Contains([]string{"", "first", "second"}, o.RepeatedHour) {
		all = append(all, errors.New("--repeated-hour takes first or second"))
	}
	if !slices.Contains([]string{"", AsSent, AsRecorded}, o.Values) {
		all = append(all, errors.New("--values takes sent or recorded"))
	}
	for _, symbol := range o.Units {
		if _, known := units[symbol]; !known {
			all = append(all, fmt.Errorf("--unit takes a unit such as W, kWh or hPa, not %s", quote(symbol)))
		}
	}
	for _, name := range o.Texts {
		if slices.Contains(o.Numbers, name) {
			all = append(all, fmt.Errorf("--text and --number both name %s; give one of them", quote(name)))
		}
	}
	return errors.Join(all...)
}

// A Question says that a file can be read in several ways. Its owner has to choose.
type Question struct {
	Option  string // "dates", "decimal", "repeated-hour", "values" or ZoneOption
	Text    string
	Answers []string // none for ZoneOption
}

// ZoneOption is the Option of a question whose answer is a time zone, as for ParseZone.
const ZoneOption = "zone"

// Error returns the question.
func (q *Question) Error() string { return q.Text }

// Answer sets the option that a question is about, and reports whether the answer is a possible one.
func (o *Options) Answer(q *Question, answer string) bool {
	if q.Option == ZoneOption {
		zone, err := ParseZone(answer)
		if err != nil || answer == "" {
			return false
		}
		o.Zone = zone
		return true
	}
	answer = strings.ToLower(answer)
	if !slices.Contains(q.Answers, answer) {
		return false
	}
	switch q.Option {
	case "dates":
		o.Dates = answer
	case "decimal":
		o.Decimal = answer
	case "values":
		o.Values = answer
	default:
		o.RepeatedHour = answer
	}
	return true
}

// Mistakes is the error for a file that must be corrected. Each entry names its place and remedy.
type Mistakes []string

// Error returns one mistake on each line.
func (m Mistakes) Error() string { return strings.Join(m, "\n") }

func mistake(format string, args ...any) error { return Mistakes{fmt.Sprintf(format, args...)} }

// quote returns a cell or a name as it appears in a message.
func quote(text string) string { return safetext.Quote(safetext.Chars(text, 60)) }

// A File is a file of readings that has no mistakes. It is not safe for concurrent use.
type File struct {
	// Readings is how many readings Send will send. They lie from First to Last.
	Readings    int64
	First, Last time.Time
	// Replaces tells Send that its store replaces other values, so that the report does not advise that.
	Replaces bool

	options   Options
	source    source
	date1904  bool
	stated    map[[2]string]Statement // by device and channel
	isApplied bool                    // the channels' own units are known

	// Results of the first pass.
	header         Place   // the last one
	isExport       bool    // or a download
	separator      byte    // of a CSV file
	aboveHeader    []Place // the rows there that look like readings
	walkNotes      notes
	hasUnitTexts   bool            // outside of the cells, known or not
	clockTitles    map[string]bool // of columns whose times of day tell rows of one date apart
	order          dateOrder
	orderAssumed   bool
	decimalComma   bool
	streams        []*stream // in the order of the file
	streamsByKey   map[streamKey]*stream
	lastStream     *stream
	sheetsWithRows map[string]bool

	// Results of the second pass.
	channels    []*channel
	namingNotes notes
	renamed     map[string]bool // the keys of Options.Rename that were used
	sheetsApart bool            // each sheet has its own channels
	all         sequence
}

// Check reads a whole file without sending anything. Its error is a *Question, Mistakes, or
// the reader's error. It calls progress with the share of its work that is done, and stops
// if progress returns an error.
func Check(file *io.SectionReader, o Options, progress func(float64) error) (*File, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	f := &File{options: o, clockTitles: map[string]bool{}}
	var err error
	f.source, err = openSource(file, &f.options)
	if err != nil {
		return nil, err
	}
	switch source := f.source.(type) {
	case *workbook:
		f.date1904 = source.date1904
	case *csvFile:
		f.separator = source.separator
	}
	if err := f.survey(func(done float64) error { return progress(done / 2) }); err != nil {
		return nil, err
	}
	secondHalf := func(done float64) error { return progress(0.5 + done/2) }
	if err := f.findMistakes(secondHalf); err != nil {
		return nil, err
	}
	if len(f.sheetsWithRows) > 1 && f.sheetsOverlap() {
		f.sheetsApart = true
		if err := f.findMistakes(secondHalf); err != nil {
			return nil, err
		}
	}
	if err := f.checkRenames(); err != nil {
		return nil, err
	}
	if err := f.checkDevice(); err != nil {
		return nil, err
	}
	if err := f.checkKinds(); err != nil {
		return nil, err
	}
	if err := f.askAboutRepeatedHours(); err != nil {
		return nil, err
	}
	return f, nil
}

// Channels returns the sorted names of the channels that Send fills, by device.
func (f *File) Channels() map[string][]string {
	all := map[string][]string{}
	for _, c := range f.channels {
		if c.last.Channel != "" {
			all[c.device] = append(all[c.device], c.name)
		}
	}
	for _, names := range all {
		slices.Sort(names)
	}
	return all
}

// Devices returns the sorted names of the devices that Send has readings for.
func (f *File) Devices() []string { return slices.Sorted(maps.Keys(f.Channels())) }

// A surveyor makes the first pass.
type surveyor struct {
	*File
	dates     dateSurvey
	marks     []markEvidence // in the order of the file
	columns   int
	nameBytes int
}

// A markEvidence is a cell that gives new evidence about the decimal mark of its column.
type markEvidence struct {
	column *streamColumn
	cell   cell
}

// addMark keeps a number if it is such evidence.
func (s *surveyor) addMark(column *streamColumn, x cell) {
	after := column.decimal
	after.add(x, s.separator)
	if after == column.decimal {
		return
	}
	x.number, x.unit = strings.Clone(x.number), "" // so that the row can be freed
	column.decimal.add(x, s.separator)
	s.marks = append(s.marks, markEvidence{column, x})
}

// decimalMark returns the file's mark, or a question. A version such as 1.10 in a column of texts says nothing about it.
func (s *surveyor) decimalMark() (string, error) {
	s.nameChannels()
	var all decimalSurvey
	for _, m := range s.marks {
		if !m.column.channel.isText {
			all.add(m.cell, s.separator)
		}
	}
	return all.decide()
}

func (f *File) survey(progress func(float64) error) error {
	s := surveyor{File: f}
	f.streams, f.lastStream = nil, nil
	f.streamsByKey, f.sheetsWithRows = map[streamKey]*stream{}, map[string]bool{}
	err := f.walk(progress, s.addRow)
	if errors.Is(err, errClockFound) {
		return f.survey(progress)
	}
	if err != nil {
		return err
	}
	if len(f.sheetsWithRows) == 0 && !f.isExport { // the export of an empty period is no mistake
		return f.noReadings()
	}
	if f.options.Dates != "" {
		f.order = dateOrder(slices.Index(orderOptions, f.options.Dates))
	} else {
		f.order, f.orderAssumed, err = s.dates.decide()
	}
	if err != nil {
		return err
	}
	mark := f.options.Decimal
	if mark == "" {
		mark, err = s.decimalMark()
	}
	f.decimalComma = mark == "comma"
	return err
}

func (f *File) noReadings() error {
	if f.header == (Place{}) {
		return noHeader(&f.options)
	}
	return mistake("there are no readings below the header in %s", f.header)
}

func (s *surveyor) addRow(r *row) error {
	if r.kind != dataRow {
		return nil
	}
	t := r.table
	if t.device == none && t.entity == none && s.options.Device == "" {
		return mistake(`%s: there is no column "device"; give --device, or name the column with --device-column`, t.at)
	}
	for i := range t.groups {
		g := &t.groups[i]
		if !g.hasValues(r.record) {
			continue
		}
		s.sheetsWithRows[r.Sheet] = true
		s.dates.add(r.times[i].date, r.times[i].cell, s.options.Now)
		stream := s.streamOf(r, i)
		if err := s.watchClocks(r, stream); err != nil {
			return err
		}
		for position, c := range g.valuesIn(r.record) {
			if r.cells[c.index] == "" {
				continue
			}
			column := stream.column(c.title, position)
			if column == nil {
				column = stream.addColumn(c.title, r.Place)
				s.columns++
				s.nameBytes += stream.size() + len(c.title)
			}
			x := parseCell(r.cells[c.index])
			column.add(x)
			if x.kind == numberCell && x.unit == "" {
				column.addNamed(r.unitOf(c))
				s.hasUnitTexts = s.hasUnitTexts || r.unitTextOf(c) != ""
			}
			if !t.marksTexts() {
				column.spellings.add(r.cells[c.index], x)
			} else if t.isDownload() && strings.Contains(x.number, ",") {
				x.point = false // it has no groups of digits
			}
			if x.kind == numberCell && !r.isNumeric(c.index) && !t.decimalPoint {
				s.addMark(column, x)
			}
		}
	}
	if s.columns > MaxChannels || s.nameBytes > maxNameBytes {
		return mistake("%s: the file has too many channels: one file may have %d, with names of up to 200 bytes; split the file by device",
			r.Place, MaxChannels)
	}
	return nil
}

// findMistakes makes the second pass.
func (f *File) findMistakes(progress func(float64) error) error {
	f.nameChannels()
	f.all = sequence{}
	for _, s := range f.streams {
		s.sequence = sequence{}
	}
	p := newPass(f, nil)
	if err := p.run(progress); err != nil {
		return err
	}
	f.Readings, f.First, f.Last = p.sent, p.first, p.last
	return nil
}
