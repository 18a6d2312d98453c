package template

import (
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
)

// A Row is the values of one device in a file.
type Row struct {
	Device string // ID or TYPE:ID
	Values map[string]string
	Unset  []string // the variables whose cells are empty
}

// A header is the row with the titles.
type header struct {
	textfile.Header
	id, typ int // columns; typ is -1 if there is none
}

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
	for record, err := range h.Rows {
		line := record.Line
		if err != nil {
			return nil, errs.E(errs.Invalid, "line %d: %v", line, err)
		}
		row, err := h.row(record.Cells)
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
		return nil, errs.E(errs.Invalid, "there are no devices below the header in line %d", h.Line)
	}
	return rows, nil
}

// column returns the first column with one of the names, in any case, or -1.
func column(titles []string, names ...string) int {
	return slices.IndexFunc(titles, func(title string) bool {
		return slices.Contains(names, strings.NewReplacer(" ", "", "_", "").Replace(strings.ToLower(title)))
	})
}

// findHeader finds the first line that names the column of the devices, and its separator.
func findHeader(text string) (header, error) {
	idNames := []string{"device", "id", "deviceid"}
	found, ok := textfile.FindHeader(text, func(titles []string) bool { return len(titles) > 1 && column(titles, idNames...) >= 0 })
	if !ok {
		return header{}, errs.E(errs.Invalid,
			`no header in the first %d lines; add a row with the column "device" and a column for each variable`, textfile.MaxTitleRows)
	}
	h := header{Header: found, id: column(found.Titles, idNames...), typ: column(found.Titles, "type", "devicetype")}
	return h, h.check()
}

// check trims the titles in place, and checks them.
func (h header) check() error {
	seen := map[string]bool{}
	for i := range h.Titles {
		title := strings.TrimSpace(h.Titles[i])
		h.Titles[i] = title
		if i == h.id || i == h.typ || title == "" {
			continue
		}
		if err := CheckVariable(title, ""); err != nil {
			return errs.E(errs.Invalid, "line %d: %s", h.Line, errs.Message(err))
		}
		if seen[title] {
			return errs.E(errs.Invalid, "line %d: two columns are called %s", h.Line, title)
		}
		seen[title] = true
	}
	if len(seen) > MaxVariables {
		return errs.E(errs.Invalid, "line %d has %d variables, and a device may have %d", h.Line, len(seen), MaxVariables)
	}
	return nil
}

func (h header) row(cells []string) (Row, error) {
	row := Row{Values: map[string]string{}}
	var typ string
	for i, cell := range cells {
		cell = strings.TrimSpace(cell)
		if textfile.Rounded.MatchString(cell) {
			return row, errs.E(errs.Invalid, "the spreadsheet has rounded a number to %.30s; format the column as text", cell)
		}
		cell = csvcell.Unescape(cell)
		switch {
		case i == h.id:
			row.Device = cell
		case i == h.typ:
			typ = cell
		case i >= len(h.Titles) || h.Titles[i] == "":
			if cell != "" {
				return row, errs.E(errs.Invalid, "%.40q is in a column without a title; put quotes around a value that has the separator", cell)
			}
		case cell == "":
			row.Unset = append(row.Unset, h.Titles[i])
		default:
			if err := CheckVariable(h.Titles[i], cell); err != nil {
				return row, err
			}
			row.Values[h.Titles[i]] = cell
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
