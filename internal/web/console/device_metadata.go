package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// People edit metadata as lines such as "customer = Smith & Sons". A value that is valid JSON has that type, and any other is a text.

// ownersMetadata returns the metadata that conditions see, which a device's own report does not change.
func ownersMetadata(d records.Device) string { return cmp.Or(d.StatedMetadata, d.Metadata) }

// decodeExactly reads one JSON value, and keeps all digits of its numbers.
func decodeExactly(text string, into any) bool {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	return json.Valid([]byte(text)) && decoder.Decode(into) == nil
}

// metadataFields returns the sorted keys of a JSON object, each with its value as people type it.
func metadataFields(metadata string) (all []field) {
	var object map[string]json.RawMessage
	_ = json.Unmarshal([]byte(metadata), &object) // a device without metadata has no JSON
	for _, key := range slices.Sorted(maps.Keys(object)) {
		value := unescapeJSON(string(object[key]))
		var text string
		isText := json.Unmarshal(object[key], &text) == nil
		if isText && isOneLine(text) && !json.Valid([]byte(text)) {
			value = text
		}
		all = append(all, field{key, value})
	}
	return all
}

func isOneLine(text string) bool {
	return text != "" && text == strings.TrimSpace(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// metadataText returns metadata for editing. That is JSON if one of the keys does not fit on a line.
func metadataText(metadata string) string {
	var lines []string
	for _, f := range metadataFields(metadata) {
		if !isOneLine(f.Name) || strings.ContainsAny(f.Name, "={") {
			return unescapeJSON(metadata)
		}
		lines = append(lines, fmt.Sprint(f.Name, " = ", f.Value))
	}
	return strings.Join(lines, "\n")
}

// parseMetadata reads what metadataText writes.
func parseMetadata(text string) (map[string]any, error) {
	object := map[string]any{}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		if !decodeExactly(text, &object) {
			return nil, errs.E(errs.Invalid, "metadata is not valid JSON. You can also write one key on each line, as in floor = 2")
		}
		return object, nil
	}
	for i, line := range strings.Split(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		key, typed, found := strings.Cut(line, "=")
		key, typed = strings.TrimSpace(key), strings.TrimSpace(typed)
		if !found || key == "" {
			return nil, errs.E(errs.Invalid, "metadata must have a key and a value on line %d, as in floor = 2", i+1)
		}
		if _, twice := object[key]; twice {
			return nil, errs.E(errs.Invalid, "metadata has the key %.60q twice", key)
		}
		var value any
		if !decodeExactly(typed, &value) {
			value = typed
		}
		object[key] = value
	}
	return object, nil
}

// metadataPatch returns a JSON merge patch with a person's changes to a text, or "" if there are none. So it
// does not touch the keys that somebody else has set meanwhile.
func metadataPatch(shown, typed string) (string, error) {
	before, err := parseMetadata(shown)
	if err != nil {
		return "", err
	}
	after, err := parseMetadata(typed)
	if err != nil {
		return "", err
	}
	patch := difference(before, after)
	if len(patch) == 0 {
		return "", nil
	}
	text, err := json.Marshal(patch)
	return string(text), err
}

// difference returns the merge patch (RFC 7396) that turns one object into another.
func difference(before, after map[string]any) map[string]any {
	patch := map[string]any{}
	for key := range before {
		if _, stays := after[key]; !stays {
			patch[key] = nil
		}
	}
	for key, value := range after {
		if reflect.DeepEqual(before[key], value) {
			continue
		}
		patch[key] = value
		inner, isObject := value.(map[string]any)
		if old, wasObject := before[key].(map[string]any); wasObject && isObject {
			patch[key] = difference(old, inner)
		}
	}
	return patch
}
