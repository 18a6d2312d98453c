package csvimport

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// maxTitleLines is how far down the header may be.
const maxTitleLines = 50

// columns maps a title, reduced to its lower-case letters and digits, to a field.
var columns = map[string]string{
	"id": "id", "deviceid": "id", "type": "type", "devicetype": "type", "typeid": "type",
	"token": "token", "authtoken": "token", "gateway": "gateway",
	"serial": "serial_number", "serialnumber": "serial_number", "manufacturer": "manufacturer", "model": "model",
	"description": "description", "deviceclass": "device_class",
	"firmware": "firmware_version", "firmwareversion": "firmware_version",
	"hardware": "hardware_version", "hardwareversion": "hardware_version",
	"place": "descriptive_location", "location": "descriptive_location", "descriptivelocation": "descriptive_location",
}

// A header is the row with the titles of the columns.
type header struct {
	line      int
	end       int // offset of the next line
	separator rune
	titles    []string
	fields    []string // for each column; empty: it is ignored
	ignored   []string
}

// findHeader finds the first line that has a column "id" with one of the separators.
func findHeader(text string) (header, error) {
	var h header
	for line := range strings.Lines(text) {
		if h.line, h.end = h.line+1, h.end+len(line); h.line > maxTitleLines {
			break
		}
		for _, separator := range ",;\t|" {
			titles, err := newReader(line, separator).Read()
			if err == nil && len(titles) > len(h.titles) && slices.ContainsFunc(titles, func(t string) bool { return fieldOf(t) == "id" }) {
				h.separator, h.titles = separator, titles
			}
		}
		if h.titles != nil {
			err := h.mapColumns()
			return h, err
		}
	}
	return h, fmt.Errorf(`no header in the first %d lines; add a row with the columns "type" and "id"`, maxTitleLines)
}

func (h *header) mapColumns() error {
	titled := 0
	for _, title := range h.titles {
		if strings.TrimSpace(title) != "" {
			titled++
		}
		if titled > maxColumns {
			return tooManyColumns(h.line, len(h.titles))
		}
		field := fieldOf(title)
		if field != "" && slices.Contains(h.fields, field) {
			return fmt.Errorf("line %d: two columns mean %s; rename or remove one", h.line, field)
		}
		if title = strings.TrimSpace(title); field == "" && title != "" {
			h.ignored = append(h.ignored, title)
		}
		h.fields = append(h.fields, field)
	}
	return nil
}

func fieldOf(title string) string {
	return columns[strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			return unicode.ToLower(c)
		}
		return -1
	}, title)]
}
