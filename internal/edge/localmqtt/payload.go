package localmqtt

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	maxPayload = 64 << 10 // that is parsed
	maxPath    = 250      // as in a configuration
)

// A payload is the values in a message by their paths, such as "energy.phases.0". A bare
// value has the path "". A value is a string, a bool, a json.Number, or nil for null.
type payload struct {
	values     map[string]any
	containers map[string]bool // the paths of its objects and arrays
	flaw       string          // why fields cannot be found in it, if they cannot
}

func parse(b []byte) payload {
	p := payload{values: map[string]any{}, containers: map[string]bool{}}
	if len(b) > maxPayload {
		p.flaw = "a message was larger than 64 KiB, and was left out"
		return p
	}
	b = bytes.Trim(textfile.Text(b), " \t\r\n\x00")
	structured := len(b) > 0 && (b[0] == '{' || b[0] == '[')
	v, ok := decode(b)
	if !ok && structured {
		v, ok = decode(quoteBareValues(b))
	}
	if ok {
		p.flatten("", v)
		return p
	}
	if structured {
		p.flaw = "a message was not valid JSON, and was left out"
	}
	if utf8.Valid(b) {
		p.values[""] = string(b)
	} else if !structured {
		p.flaw = "a message was neither JSON nor text, and was left out"
	}
	return p
}

// decode reads JSON, and keeps numbers as they are written.
func decode(b []byte) (v any, ok bool) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return nil, false
	}
	_, err := d.Token()
	return v, errors.Is(err, io.EOF)
}

// bareValue finds strings, to skip them, and what follows a separator without quotes.
var bareValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[:,\[][^"{}\[\],:]*`)

// quoteBareValues quotes the values that firmware prints but that are not valid JSON,
// such as nan, ovf or +21.5, so that each spoils only its own field.
func quoteBareValues(b []byte) []byte {
	var out []byte
	copied := 0
	for _, at := range bareValue.FindAllIndex(b, -1) {
		start, end := at[0]+1, at[1]
		separator := b[at[0]]
		isValue := separator != '"' && end < len(b) && strings.IndexByte(",]}", b[end]) >= 0
		if !isValue {
			continue
		}
		word := strings.TrimSpace(string(b[start:end]))
		if json.Valid([]byte(word)) || word == "" && separator != ':' {
			continue
		}
		replacement, _ := json.Marshal(word) // a string always can be
		if word == "" || word == "None" || word == "undefined" {
			replacement = []byte("null")
		}
		out = append(out, b[copied:start]...)
		out = append(out, replacement...)
		copied = end
	}
	return append(out, b[copied:]...)
}

func (p payload) flatten(path string, v any) {
	if len(path) > maxPath {
		return
	}
	switch v := v.(type) {
	case map[string]any:
		p.containers[strings.TrimPrefix(path, ".")] = true
		for key, inner := range v {
			p.flatten(path+"."+key, inner)
		}
	case []any:
		p.containers[strings.TrimPrefix(path, ".")] = true
		for i, inner := range v {
			p.flatten(path+"."+strconv.Itoa(i), inner)
		}
	default:
		p.values[strings.TrimPrefix(path, ".")] = v
	}
}

// pathsAt returns the path of a field if it is a value, or else those of all values in it.
func (p payload) pathsAt(field string) (paths []string) {
	if _, isValue := p.values[field]; isValue {
		return []string{field}
	}
	if !p.containers[field] {
		return nil
	}
	for path := range p.values {
		if field == "" || strings.HasPrefix(path, field+".") {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// sampleValue returns a payload's value as a plan.Sample holds it. A text that spells a
// number is a number, as in the history, unless asText is set.
func sampleValue(v any, asText bool) any {
	switch v := v.(type) {
	case json.Number:
		if asText {
			return string(v)
		}
		return numberOf(string(v))
	case string:
		if asText || !reading.NumberInText(v) {
			return v
		}
		return numberOf(strings.Join(strings.Fields(v), ""))
	case bool:
		if asText {
			return strconv.FormatBool(v)
		}
	}
	return v
}

// spellingOf returns the Spelling of a plan.Sample. As in the history, a number has one only if it is in quotes, or is the whole payload.
func (p payload) spellingOf(path string) string {
	text, _ := p.values[path].(string)
	if bare, ok := p.values[path].(json.Number); ok && path == "" {
		text = string(bare)
	}
	number, residue, _, _ := reading.ParseSpelled(text)
	if !reading.IsSpelled(number, residue) || !reading.NumberInText(text) {
		return ""
	}
	return text
}

// numberOf returns a number with all its digits. An integer that is too long for that
// is treated as an identifier, and stays a text.
func numberOf(text string) any {
	if whole, err := strconv.ParseInt(text, 10, 64); err == nil {
		return whole
	}
	if whole, err := strconv.ParseUint(text, 10, 64); err == nil {
		return whole
	}
	if strings.Trim(text, "+-0123456789") == "" {
		return text
	}
	if strings.EqualFold(text[1:], "nan") { // C prints its sign
		text = "nan"
	}
	number, _ := strconv.ParseFloat(text, 64) // too large a one is infinite
	return number
}
