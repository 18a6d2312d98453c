package registermap

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/width"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

// A field is the meaning of a column.
type field int

const (
	addressField field = iota
	nameField
	descriptionField
	tableField
	typeField
	sizeField
	unitField
	scaleField
	decimalsField
	offsetField
	bitField
	orderField
	accessField
	statesField
	fieldCount
)

// titles has the usual titles of each field, as textfile.TitleKey reduces them, the most specific first.
var titles = [fieldCount]string{
	addressField: "pduaddress protocoladdress addressdec addressdecimal registerdec registeraddressdec registeraddress modbusaddress " +
		"startaddress startingaddress address adrdec addr adr adresse registeradresse addressregister modbusregister registernumber regnumber registerno " +
		"register reg start addresshex hexaddress registerhex registeraddresshex adressehex hex dec offset",
	nameField: "name pointname tagname tag signalname registername regname variablename variable parametername parameter " +
		"signal point label bezeichnung nom quantityname measurement metric",
	descriptionField: "description descriptionnumbercode desc regdesc beschreibung meaning comment",
	tableField:       "table registertype regtype objecttype functioncode functioncodes function fc area funktionscode",
	typeField:        "datatype datentyp type typ dataformat format",
	sizeField: "registers numberofregisters numberofreg registercount words wordcount sizewords lengthwords sizeint16 size length datalength " +
		"quantity count cntword cnt anzahl länge bytes sizebytes lengthbytes",
	unitField:     "unit units engineeringunit engineeringunits engunits measurementunit dbusunit einheit unité uom",
	scaleField:    "scale multiplier scalefactor scalingfactor scaling factor faktor facteur skalierung resolution sf gain divisor divider divisionfactor",
	decimalsField: "decimals decimalplaces nachkommastellen dataformat format",
	offsetField:   "valueoffset offset",
	bitField:      "bit bitnumber bitposition",
	orderField:    "byteorder wordorder order",
	accessField:   "access clientaccess rw readwrite zugriff",
	statesField:   "states enum enumeration",
}

// A sheet is the rows of a register map.
type sheet struct {
	titles    [fieldCount]string // as textfile.TitleKey reduces them; "" if there is no such column
	ignored   []string           // the titles of the other columns
	separator rune
	rows      []row
}

// A row has a cell for each field, which is empty if the column is missing.
type row struct {
	line  int
	cells [fieldCount]string
	extra bool // it has more cells than the header
}

// label returns the row's human-readable name.
func (r row) label() string {
	return cmp.Or(r.cells[nameField], r.cells[descriptionField], r.cells[addressField])
}

// remark returns the row's description as a comment, if it says more than its name.
func (r row) remark() string {
	description := r.cells[descriptionField]
	if description == "" || r.cells[nameField] == "" {
		return ""
	}
	return "  # " + comment(safetext.Ellipsis(description, 60))
}

// A header says which column has each field, or -1.
type header struct {
	cells   []string
	columns [fieldCount]int
	known   int // columns
}

func newHeader(cells []string) header {
	h := header{cells: cells}
	keys := make([]string, len(cells))
	for i, cell := range cells {
		keys[i] = textfile.TitleKey(cell)
	}
	for f := range fieldCount {
		h.columns[f] = -1
		for title := range strings.FieldsSeq(titles[f]) {
			if i := slices.Index(keys, title); i >= 0 {
				h.columns[f], keys[i] = i, "" // a column has one meaning
				h.known++
				break
			}
		}
	}
	return h
}

func (h header) valid() bool { return h.known >= 2 && h.columns[addressField] >= 0 }

// findHeader returns the first row that names an address and one more field, and a reader
// of the rows after it. Unlike textfile.FindHeader, it allows titles that span lines.
func findHeader(text string, separator rune) (header, *textfile.CSVReader) {
	r := textfile.NewCSVReader(strings.NewReader(text), separator)
	for range textfile.MaxTitleRows {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if h := newHeader(row.Cells); err == nil && h.valid() {
			return h, r
		}
	}
	return header{}, nil
}

func readSheet(text string) (*sheet, error) {
	if line, columns := textfile.OversizedRow(text); line > 0 {
		return nil, errs.E(errs.Invalid, "line %d has %d columns, which is more than a spreadsheet has", line, columns)
	}
	s := new(sheet)
	var best header
	var rest *textfile.CSVReader
	for _, separator := range textfile.Separators {
		if h, r := findHeader(text, separator); h.known > best.known {
			best, rest, s.separator = h, r, separator
		}
	}
	if rest == nil {
		return nil, errs.E(errs.Invalid,
			`no header in the first %d rows; add a row with titles such as "Address", "Name", "Type", "Scale" and "Unit"`, textfile.MaxTitleRows)
	}
	for i, title := range best.cells {
		if f := slices.Index(best.columns[:], i); f >= 0 {
			s.titles[f] = textfile.TitleKey(title)
		} else if strings.TrimSpace(title) != "" {
			s.ignored = append(s.ignored, safetext.JoinLines(title))
		}
	}
	return s, s.readRows(best, rest)
}

func (s *sheet) readRows(h header, r *textfile.CSVReader) error {
	for record, err := range textfile.Rows(r, 0) {
		if err != nil {
			return errs.E(errs.Invalid, "line %d: %v; put quotes around such a cell, and double those in it", record.Line, err)
		}
		cells := record.Cells
		filled := len(slices.DeleteFunc(slices.Clone(cells), func(cell string) bool { return strings.TrimSpace(cell) == "" }))
		if slices.Equal(cells, h.cells) {
			continue // the header of the next page
		}
		x := row{line: record.Line}
		x.extra = len(cells) > len(h.cells) && strings.TrimSpace(strings.Join(cells[len(h.cells):], "")) != ""
		for f, column := range h.columns {
			if column >= 0 && column < len(cells) {
				x.cells[f] = cleanCell(cells[column])
			}
		}
		if _, err := parseAddress(x.cells[addressField], false); err != nil && filled == 1 {
			continue // the title of a section
		}
		if len(s.rows) == maxRows {
			return errs.E(errs.Invalid, "the file has more than %d rows; keep only those that you need", maxRows)
		}
		s.rows = append(s.rows, x)
	}
	return nil
}

// cleanCell returns a cell as one line, or "" for a placeholder that marks an empty cell.
func cleanCell(cell string) string {
	cell = safetext.JoinLines(strings.TrimPrefix(strings.TrimSpace(width.Fold.String(cell)), "'"))
	if slices.Contains([]string{"-", "--", "---", "–", "—", "/", "n/a", "na", "none"}, strings.ToLower(cell)) {
		return ""
	}
	return cell
}
