package reading

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/csvcell"
	"github.com/keepmq/keepmq/internal/userfile"
)

const (
	maxMistakes = 20 // that are reported

	// MaxChannelColumns is how many columns with readings a file may have. It equals the
	// number of channels that a device may have.
	MaxChannelColumns = 2000
)

// CSVOptions say what a file cannot say by itself.
type CSVOptions struct {
	Device  string         // for rows without one
	Dates   string         // "dmy" or "mdy"; "": find out
	Decimal string         // "point" or "comma"; "": find out
	Zone    *time.Location // of times without an offset; required
}

// An AmbiguityError says that a file can be read in two ways. Its owner has to choose.
type AmbiguityError struct {
	Option   string // "dates" or "decimal"
	Question string // shows both readings, each with its answer
}

func (e *AmbiguityError) Error() string { return e.Question }

// titles maps the usual column titles to what they hold.
var titles = map[string]string{
	"time": "time", "timestamp": "time", "ts": "time", "datetime": "time", "date/time": "time", "date time": "time",
	"zeit": "time", "uhrzeit": "time", "zeitstempel": "time", "heure": "time", "hora": "time", "tid": "time",
	"date": "date", "datum": "date", "fecha": "date",
	"device": "device", "topic": "device", "channel": "channel", "value": "value",
}

// A sheet is the rows below a header.
type sheet struct {
	text      string
	separator rune
	line      int // of the header
	header    []string
	columns   map[string]int // by what they hold
	values    []int          // the columns with readings
}

// ParseCSV reads a whole file, and returns its readings by device, or its mistakes.
// A file has a column "time" or "date", or both, and then either the columns
// "channel" and "value" or one column for each channel.
func ParseCSV(file []byte, o CSVOptions) (map[string][]Value, error) {
	text, err := userfile.Sheet(file)
	if err != nil {
		return nil, err
	}
	if line, columns := userfile.OversizedRow(text); line > 0 {
		return nil, tooManyColumns(line, columns)
	}
	s, err := findSheet(text)
	if err != nil {
		return nil, err
	}
	if len(s.values) > MaxChannelColumns {
		return nil, tooManyColumns(s.line, len(s.header))
	}
	if _, ok := s.columns["device"]; !ok && o.Device == "" {
		return nil, fmt.Errorf(`line %d: there is no column "device"; add one, or give --device`, s.line)
	}
	var dates, decimal evidence
	if err := s.each(func(row []string) error {
		dates.add(dateOrder(s.when(row)))
		for _, i := range s.valuesIn(row) {
			decimal.add(decimalMark(row[i]))
		}
		return nil
	}); err != nil {
		return nil, err
	}
	if s.separator == ',' && !strings.Contains(decimal.doubtful, ",") {
		decimal.doubtful = "" // where commas separate cells, a point is decimal
	}
	if o.Dates, err = dates.decide(o.Dates, "dates", "Is %q day first (dmy) or month first (mdy)?"); err != nil {
		return nil, err
	}
	if o.Decimal, err = decimal.decide(o.Decimal, "decimal", "Is %q from a file whose decimal mark is the point (point) or the comma (comma)?"); err != nil {
		return nil, err
	}
	all := map[string][]Value{}
	if err := s.each(func(row []string) error { return s.addRow(all, row, o) }); err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("there are no readings below the header in line %d", s.line)
	}
	return all, nil
}

func tooManyColumns(line, columns int) error {
	return fmt.Errorf("line %d has %d columns, but a file may have at most %d besides time and device; "+
		"remove columns, or split the file by device", line, columns, MaxChannelColumns)
}

func (s *sheet) addRow(all map[string][]Value, row []string, o CSVOptions) error {
	device := cmp.Or(csvcell.Unescape(s.cell(row, "device")), o.Device)
	if device == "" {
		return errors.New("the device is missing")
	}
	at, err := parseTime(s.when(row), o)
	if err != nil {
		return err
	}
	for _, i := range s.valuesIn(row) {
		if row[i] == "" {
			continue
		}
		v := Value{Channel: cmp.Or(csvcell.Unescape(s.cell(row, "channel")), s.header[i]), Time: at.UnixMilli()}
		if v.Number, v.Text, err = parseCell(row[i], o.Decimal); cmp.Or(err, v.Check()) != nil {
			return cmp.Or(err, v.Check())
		}
		all[device] = append(all[device], v)
	}
	return nil
}

// findSheet looks for the header in the first lines, below any title.
func findSheet(text string) (*sheet, error) {
	for line := 1; line <= 50 && text != ""; line++ {
		var first string
		first, text, _ = strings.Cut(text, "\n")
		for _, separator := range ";\t," {
			s := &sheet{text: text, separator: separator, line: line, columns: map[string]int{}}
			s.header, _ = s.reader(first).Read()
			for i, title := range s.header {
				s.header[i] = strings.TrimSpace(title)
				holds := titles[strings.ToLower(s.header[i])]
				if s.columns[holds] = i; s.header[i] != "" && (holds == "" || holds == "value") {
					s.values = append(s.values, i)
				}
			}
			if s.cell(s.header, "channel") != "" && s.cell(s.header, "value") != "" {
				s.values = []int{s.columns["value"]}
			} else {
				delete(s.columns, "channel")
			}
			if s.when(s.header) != "" && len(s.values) > 0 {
				return s, nil
			}
		}
	}
	return nil, errors.New(`no header found in the first 50 lines; it needs a column "time" and one for each channel, as in: time,device,celsius`)
}

func (s *sheet) reader(text string) *csv.Reader {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = s.separator, -1, s.separator != '\t'
	return r
}

func (s *sheet) cell(row []string, holds string) string {
	if i, ok := s.columns[holds]; ok && i < len(row) {
		return row[i]
	}
	return ""
}

// valuesIn returns the columns with readings that a row has. It may be shorter than the header.
func (s *sheet) valuesIn(row []string) []int {
	n, _ := slices.BinarySearch(s.values, len(row))
	return s.values[:n]
}

func (s *sheet) when(row []string) string {
	return strings.TrimSpace(s.cell(row, "date") + " " + s.cell(row, "time"))
}

// each calls fn with every row that is not empty, and collects the mistakes by line.
func (s *sheet) each(fn func(row []string) error) error {
	var bad []error
	for r := s.reader(s.text); len(bad) < maxMistakes; {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if syntax := new(csv.ParseError); errors.As(err, &syntax) {
			bad = append(bad, fmt.Errorf("line %d: %w", s.line+syntax.StartLine, syntax.Err))
			continue
		}
		for i := range row {
			row[i] = strings.TrimSpace(row[i])
		}
		if strings.Join(row, "") == "" || slices.Equal(row, s.header) {
			continue
		}
		if len(row) > len(s.header) && strings.Join(row[len(s.header):], "") != "" {
			err = errors.New("the row has more cells than the header; put numbers with a decimal comma in quotes")
		} else {
			err = fn(row)
		}
		if err != nil {
			line, _ := r.FieldPos(0)
			bad = append(bad, fmt.Errorf("line %d: %w", s.line+line, err))
		}
	}
	return errors.Join(bad...)
}

// evidence collects what the cells of a file prove about its form.
type evidence struct {
	proved   string // the first form that a cell proved; a cell against it is a mistake later
	doubtful string // the first cell that can be read both ways
}

func (e *evidence) add(proved, doubtful string) {
	e.proved, e.doubtful = cmp.Or(e.proved, proved), cmp.Or(e.doubtful, doubtful)
}

func (e *evidence) decide(given, option, question string) (string, error) {
	if form := cmp.Or(given, e.proved); form != "" || e.doubtful == "" {
		return form, nil
	}
	return "", &AmbiguityError{option, fmt.Sprintf(question, e.doubtful)}
}
