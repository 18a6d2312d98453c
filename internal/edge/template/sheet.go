package template

import (
	"encoding/csv"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/csvcell"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

// Limits of a file of values.
const (
	MaxSheetSize  = 2 << 20
	maxSheetRows  = 20_000
	maxSheetCells = 200_000
	maxTitleLines = 50 // above the header
)

// A Row is the values of one device in a file.
type Row struct {
	Device string // ID or TYPE:ID
	Values map[string]string
	Unset  []string // the variables whose cells are empty
}

// A header is the row with the titles.
type header struct {
	line, end int // end is the offset of the next line
	separator rune
	titles    []string
	id, typ   int // columns; typ is -1 if there is none
}

// roundedPattern matches what a spreadsheet makes of a long number.
var roundedPattern = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)

// ReadSheet reads a CSV file as spreadsheets save it. It has a column "device" or "id",
// may have a column "type", and has a column for each variable.
func ReadSheet(file []byte) ([]Row, error) {
	if len(file) > MaxSheetSize {
		return nil, errs.E(errs.Invalid, "the file is larger than %d MiB; split it", MaxSheetSize>>20)
	}
	text, err := textfile.Sheet(file)
	if err != nil {
		return nil, errs.E(errs.Invalid, "%v", err)
	}
	if line, columns := textfile.OversizedRow(text); line > 0 {
		return nil, errs.E(errs.Invalid, "line %d has %d columns; a device may have %d variables", line, columns, MaxVariables)
	}
	h, err := findHeader(text)
	if err != nil {
		return nil, err
	}
	var rows []Row
	lines := map[string]int{}
	for r := newReader(text[h.end:], h.separator); ; {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if syntax, ok := errors.AsType[*csv.ParseError](err); ok {
			return nil, errs.E(errs.Invalid, "line %d: %v", h.line+syntax.StartLine, syntax.Err)
		}
		if strings.TrimSpace(strings.Join(cells, "")) == "" {
			continue
		}
		line, _ := r.FieldPos(0)
		line += h.line
		row, err := h.row(cells)
		switch {
		case err != nil:
			return nil, errs.E(errs.Invalid, "line %d: %s", line, errs.Message(err))
		case lines[row.Device] > 0:
			return nil, errs.E(errs.Invalid, "line %d: %.80q is already in line %d", line, row.Device, lines[row.Device])
		case len(rows) == maxSheetRows || len(rows)*(len(row.Values)+len(row.Unset)) >= maxSheetCells:
			return nil, errs.E(errs.Invalid, "there are more than %d devices or %d values; split the file", maxSheetRows, maxSheetCells)
		}
		lines[row.Device] = line
		rows = append(rows, row)
	}
	if len(rows) == 0 {
		return nil, errs.E(errs.Invalid, "there are no devices below the header in line %d", h.line)
	}
	return rows, nil
}

func newReader(text string, separator rune) *csv.Reader {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma = separator
	r.FieldsPerRecord = -1
	r.TrimLeadingSpace = separator != '\t'
	return r
}

// column returns the first column with one of the names, in any case, or -1.
func column(titles []string, names ...string) int {
	return slices.IndexFunc(titles, func(title string) bool {
		return slices.Contains(names, strings.NewReplacer(" ", "", "_", "").Replace(strings.ToLower(title)))
	})
}

// findHeader finds the first line that names the column of the devices, and its separator.
func findHeader(text string) (header, error) {
	var h header
	for line := range strings.Lines(text) {
		h.line++
		h.end += len(line)
		if h.line > maxTitleLines {
			break
		}
		for _, separator := range ",;\t|" {
			titles, _ := newReader(line, separator).Read() // what cannot be read is no header
			id := column(titles, "device", "id", "deviceid")
			if id >= 0 && len(titles) > 1 {
				h.separator, h.titles, h.id = separator, titles, id
				h.typ = column(titles, "type", "devicetype")
				return h, h.check()
			}
		}
	}
	return h, errs.E(errs.Invalid, `no header in the first %d lines; add a row with the column "device" and a column for each variable`, maxTitleLines)
}

// check trims the titles in place, and checks them.
func (h header) check() error {
	seen := map[string]bool{}
	for i := range h.titles {
		title := strings.TrimSpace(h.titles[i])
		h.titles[i] = title
		if i == h.id || i == h.typ || title == "" {
			continue
		}
		if err := CheckVariable(title, ""); err != nil {
			return errs.E(errs.Invalid, "line %d: %s", h.line, errs.Message(err))
		}
		if seen[title] {
			return errs.E(errs.Invalid, "line %d: two columns are called %s", h.line, title)
		}
		seen[title] = true
	}
	if len(seen) > MaxVariables {
		return errs.E(errs.Invalid, "line %d has %d variables, and a device may have %d", h.line, len(seen), MaxVariables)
	}
	return nil
}

func (h header) row(cells []string) (Row, error) {
	row := Row{Values: map[string]string{}}
	var typ string
	for i, cell := range cells {
		cell = strings.TrimSpace(cell)
		if roundedPattern.MatchString(cell) {
			return row, errs.E(errs.Invalid, "the spreadsheet has rounded a number to %.30s; format the column as text", cell)
		}
		cell = csvcell.Unescape(cell)
		switch {
		case i == h.id:
			row.Device = cell
		case i == h.typ:
			typ = cell
		case i >= len(h.titles) || h.titles[i] == "":
			if cell != "" {
				return row, errs.E(errs.Invalid, "%.40q is in a column without a title; put quotes around a value that has the separator", cell)
			}
		case cell == "":
			row.Unset = append(row.Unset, h.titles[i])
		default:
			if err := CheckVariable(h.titles[i], cell); err != nil {
				return row, err
			}
			row.Values[h.titles[i]] = cell
		}
	}
	if row.Device == "" {
		return row, errs.E(errs.Invalid, "the device is missing")
	}
	if typ != "" && !strings.HasPrefix(row.Device, typ+":") {
		row.Device = typ + ":" + row.Device
	}
	return row, nil
}
