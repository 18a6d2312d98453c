package orgconfig

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file converts between YAML and JSON, and keeps the order of keys and the digits of numbers.

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$`)

// appendJSON appends an expanded node. What JSON has no notation for, such as a date or 007, is a string.
func appendJSON(out []byte, n *yaml.Node) []byte {
	switch {
	case n.Kind == yaml.MappingNode:
		out = append(out, '{')
		for key, value := range pairs(n) {
			out = append(appendString(out, key.Value), ':')
			out = append(appendJSON(out, value), ',')
		}
		return append(bytes.TrimSuffix(out, []byte(",")), '}')
	case n.Kind == yaml.SequenceNode:
		out = append(out, '[')
		for _, value := range n.Content {
			out = append(appendJSON(out, value), ',')
		}
		return append(bytes.TrimSuffix(out, []byte(",")), ']')
	case isNull(n):
		return append(out, "null"...)
	case n.Style == 0 && n.ShortTag() == "!!bool":
		return append(out, strings.ToLower(n.Value)...)
	case n.Style == 0 && jsonNumber.MatchString(n.Value):
		return append(out, n.Value...)
	}
	return appendString(out, n.Value)
}

func appendString(out []byte, text string) []byte {
	buffer := bytes.NewBuffer(out)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string into memory cannot fail
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
}

// nodeOf returns the node for valid JSON.
func nodeOf(text []byte) *yaml.Node {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return nextNode(decoder)
}

func nextNode(decoder *json.Decoder) *yaml.Node {
	token, _ := decoder.Token() // the text is valid
	switch token := token.(type) {
	case json.Delim:
		n := &yaml.Node{Kind: yaml.SequenceNode}
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		for decoder.More() {
			n.Content = append(n.Content, nextNode(decoder))
		}
		_, _ = decoder.Token() // the closing bracket
		return n
	case string:
		return stringNode(token)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: string(encode(token))}
}

// needsQuotes matches texts that the library would write in a form that does not read back the same, here or in YAML 1.1.
var needsQuotes = regexp.MustCompile(`^\s|\n\n$|[\x{85}\x{2028}\x{2029}]|^(?i:<<|y|n|yes|no|on|off)$|^[-+]?\d[\d_]*(:[0-5]?\d)+(\.\d*)?$`)

func stringNode(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if needsQuotes.MatchString(text) || jsonNumber.MatchString(text) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// compactJSON removes the differences in white space and escapes. It leaves invalid JSON for the API to refuse.
func compactJSON(text string) string {
	if !json.Valid([]byte(text)) {
		return text
	}
	return string(appendJSON(nil, nodeOf([]byte(text))))
}

// indentJSON makes a text readable in the console, unless that would bring it near its size limit.
func indentJSON(text string) string {
	const most = 16 << 10
	const mostLevels = 300 // indentation grows with the square of the depth
	if len(text) > most || strings.Count(text, "{")+strings.Count(text, "[") > mostLevels {
		return text
	}
	var indented bytes.Buffer
	if json.Indent(&indented, []byte(text), "", "  ") != nil || indented.Len() > most {
		return text
	}
	return indented.String()
}
