package textfile

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Sheet returns a file that a spreadsheet saved as UTF-8 with Unix line endings.
func Sheet(file []byte) (text string, err error) {
	if file = Text(file); bytes.IndexByte(file, 0) >= 0 {
		return "", errors.New(`this is not a text file; save it as "CSV UTF-8"`)
	}
	if !utf8.Valid(file) { // Excel's plain "CSV" in western locales
		file, err = charmap.Windows1252.NewDecoder().Bytes(file)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(file)), err
}

// maxSheetColumns is the width of a sheet in Excel and LibreOffice.
const maxSheetColumns = 16_384

// OversizedRow finds the first line of a CSV text that is wider than a spreadsheet can be,
// with any usual separator. It returns 0, 0 if there is none. Call it before parsing,
// which takes dozens of bytes for each empty cell.
func OversizedRow(text string) (line, columns int) {
	for row := range strings.Lines(text) {
		line++
		if len(row) < maxSheetColumns {
			continue
		}
		for _, separator := range []string{",", ";", "\t", "|"} {
			if n := countColumns(row, separator); n > maxSheetColumns {
				return line, n
			}
		}
	}
	return 0, 0
}

// countColumns counts the cells of a row. Separators in quotes do not count.
func countColumns(row, separator string) int {
	columns, quoted := 1, false
	for part := range strings.SplitSeq(row, `"`) {
		if !quoted {
			columns += strings.Count(part, separator)
		}
		quoted = !quoted
	}
	return columns
}
