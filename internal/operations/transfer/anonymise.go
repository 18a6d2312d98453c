package transfer

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// emailAddress leaves out characters that are rare in addresses, and would reach into a topic or an escape.
var emailAddress = regexp.MustCompile(`[\pL\pN][\pL\pN._%+-]*(?:@|%40)[\pL\pN-]+(?:\.[\pL\pN-]+)*\.\pL{2,}`)

// A masker replaces each e-mail address with a made-up one. An address always gets the same replacement, so that
// references to an MQTT user or a topic stay valid.
type masker struct{ known map[string]string }

func (m *masker) text(text string) string {
	if !strings.Contains(text, "@") && !strings.Contains(text, "%40") {
		return text
	}
	return emailAddress.ReplaceAllStringFunc(text, func(address string) string {
		if m.known == nil {
			m.known = map[string]string{}
		}
		if m.known[address] == "" {
			m.known[address] = fmt.Sprintf("person%d@example.invalid", len(m.known)+1)
		}
		return m.known[address]
	})
}

// jsonEscape matches an escape in a JSON string, which the method text must not mistake for the start of an address.
var jsonEscape = regexp.MustCompile(`\\(?:u....|.)`)

// json masks a JSON text, and leaves all else in it as it is.
func (m *masker) json(text string) string {
	text = jsonEscape.ReplaceAllStringFunc(text, func(escape string) string {
		if escape == `\u0040` {
			return "@"
		}
		return escape
	})
	var out strings.Builder
	start := 0
	for _, escape := range jsonEscape.FindAllStringIndex(text, -1) {
		out.WriteString(m.text(text[start:escape[0]]))
		out.WriteString(text[escape[0]:escape[1]])
		start = escape[1]
	}
	return out.String() + m.text(text[start:])
}

// line masks all fields of a line, and the payload of a retained message.
func (m *masker) line(line object) object {
	out := object{}
	for field, value := range line {
		out[field] = json.RawMessage(m.json(string(value)))
	}
	var payload []byte
	if line.Has("topic") && json.Unmarshal(line["payload"], &payload) == nil {
		out = out.With("payload", []byte(m.json(string(payload))))
	}
	return out
}
