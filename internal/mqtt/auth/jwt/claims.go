package jwt

import (
	"encoding/base64"
	"strings"

	"github.com/go-jose/go-jose/v4/json"
)

// Claims are the claims of a token. A nil *Claims has none.
type Claims struct{ all map[string]any }

// Peek returns the claims of a token without verifying them, or nil if s does not have the
// form of a signed token.
func Peek(s string) *Claims {
	if strings.Count(s, ".") != 2 {
		return nil
	}
	parts := strings.Split(s, ".")
	header, claims := decodeObject(parts[0]), decodeObject(parts[1])
	if header["alg"] == nil || claims == nil {
		return nil
	}
	return &Claims{claims}
}

// decodeObject returns the JSON object in one part of a token, or nil.
func decodeObject(part string) map[string]any {
	b, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return nil
	}
	var object map[string]any
	if json.Unmarshal(b, &object) != nil {
		return nil
	}
	return object
}

// Text returns the claim at path if it is a string, and otherwise "".
func (c *Claims) Text(path string) string {
	text, _ := c.find(path).(string)
	return text
}

// Texts returns the claim at path as a list of strings. A single string is a list of one,
// and a missing or null claim an empty list. It reports false for any other value.
func (c *Claims) Texts(path string) ([]string, bool) {
	switch value := c.find(path).(type) {
	case nil:
		return nil, true
	case string:
		return []string{value}, true
	case []any:
		texts := make([]string, len(value))
		for i, item := range value {
			text, ok := item.(string)
			if !ok {
				return nil, false
			}
			texts[i] = text
		}
		return texts, true
	}
	return nil, false
}

func (c *Claims) find(path string) any {
	if c == nil {
		return nil
	}
	return findIn(c.all, path)
}

// findIn follows a path whose names are separated by dots. A name may itself contain dots,
// like the URLs that some providers require, so the longest name that exists is used.
func findIn(object map[string]any, path string) any {
	if value, ok := object[path]; ok {
		return value
	}
	for dot := strings.LastIndexByte(path, '.'); dot >= 0; dot = strings.LastIndexByte(path[:dot], '.') {
		if inner, ok := object[path[:dot]].(map[string]any); ok {
			return findIn(inner, path[dot+1:])
		}
	}
	return nil
}
