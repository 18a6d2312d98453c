package csvimport

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/textfile"
)

// columns maps a title, reduced to its lower-case letters and digits, to a field.
var columns = map[string]string{
	"id": "id", "deviceid": "id", "type": "type", "devicetype": "type", "typeid": "type",
	"token": "token", "authtoken": "token", "gateway": "gateway",
	"fingerprint": "fingerprint", "certificateid": "fingerprint", "certificatearn": "fingerprint",
	"serial": "serial_number", "serialnumber": "serial_number", "manufacturer": "manufacturer", "model": "model",
	"description": "description", "deviceclass": "device_class",
	"firmware": "firmware_version", "firmwareversion": "firmware_version",
	"hardware": "hardware_version", "hardwareversion": "hardware_version",
	"place": "descriptive_location", "location": "descriptive_location", "descriptivelocation": "descriptive_location",
	"groupids": groupsField, "metadatajson": objectField,
}

// These fields have unusual titles, so that a column "Group" in somebody's list grants no access.
const (
	groupsField = "group ids"
	objectField = "metadata JSON"
)

// A header is the row with the titles of the columns.
type header struct {
	textfile.Header
	fields  []string // for each column; empty: it is ignored
	ignored []string
}

// findHeader finds the first line that has a column "id" with one of the separators.
func findHeader(text string) (header, error) {
	found, ok := textfile.FindHeader(text, func(titles []string) bool {
		return slices.ContainsFunc(titles, func(t string) bool { return fieldOf(t) == "id" })
	})
	if !ok {
		return header{}, fmt.Errorf(`no header in the first %d lines; add a row with the columns "type" and "id"`, textfile.MaxTitleRows)
	}
	h := header{Header: found}
	err := h.mapColumns()
	return h, err
}

func (h *header) mapColumns() error {
	titled := 0
	for i, title := range h.Titles {
		if strings.TrimSpace(title) != "" {
			titled++
		}
		if titled > maxColumns {
			return tooManyColumns(h.Line, len(h.Titles))
		}
		field := fieldOf(title)
		if h.isReading(i) {
			field = ""
		}
		if field != "" && slices.Contains(h.fields, field) {
			return fmt.Errorf("line %d: two columns mean %s; rename or remove one", h.Line, field)
		}
		if title = strings.TrimSpace(title); field == "" && title != "" {
			h.ignored = append(h.ignored, title)
		}
		h.fields = append(h.fields, field)
	}
	return nil
}

// isReading reports whether a column is one of the three that an export has for a channel, which may be called "model".
func (h *header) isReading(column int) bool {
	for first := max(column-2, 0); first <= column && first+2 < len(h.Titles); first++ {
		channel := h.Titles[first]
		if h.Titles[first+1] == channel+" unit" && strings.HasPrefix(h.Titles[first+2], channel+" time (") {
			return true
		}
	}
	return false
}

// metadataPrefix begins the title, and the field, of a column that sets one key of the metadata.
const metadataPrefix = "metadata."

func fieldOf(title string) string {
	prefix, key, _ := strings.Cut(strings.TrimSpace(title), ".")
	if strings.EqualFold(prefix+".", metadataPrefix) && key != "" && !strings.Contains(key, ".") {
		return metadataPrefix + key
	}
	return columns[textfile.TitleKey(title)]
}
