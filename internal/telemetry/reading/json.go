package reading

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
)

// floatDigits is how many digits of a whole number a float64 always keeps.
const floatDigits = 15

// bareWord finds the non-numbers that C and Python print, and skips strings.
var bareWord = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?i:-?(?:nan|infinity|inf))`)

// decodeJSON reads a JSON text, in which NaN and Infinity may stand as numbers.
// A number is a float64 or a json.Number.
func decodeJSON(text []byte) (v any, ok bool) {
	if !hasLongNumber(text) && json.Unmarshal(text, &v) == nil { // the quickest way
		return v, true
	}
	if v, ok = decodeExactly(text); ok {
		return v, true
	}
	if text[0] != '{' && text[0] != '[' {
		return nil, false
	}
	return decodeExactly(bareWord.ReplaceAllFunc(text, func(word []byte) []byte {
		if word[0] == '"' {
			return word
		}
		return []byte(`"NaN"`)
	}))
}

// decodeExactly keeps numbers as they are written, so that 1e999 invalidates only its own field.
func decodeExactly(text []byte) (v any, ok bool) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return nil, false
	}
	_, err := d.Token()
	return v, errors.Is(err, io.EOF)
}

// hasLongNumber reports whether the text may have a number that a float64 would round.
func hasLongNumber(text []byte) bool {
	digits := 0
	for _, c := range text {
		switch {
		case '0' <= c && c <= '9':
			digits++
			if digits > floatDigits {
				return true
			}
		case c != '.':
			digits = 0
		}
	}
	return false
}

// decodeJSON keeps numbers as they are written if the type states anything, since 1.10 may then be a text.
func (e *Event) decodeJSON(text []byte) (any, bool) {
	if len(e.meanings) > 0 {
		if v, ok := decodeExactly(text); ok {
			return v, true
		}
	}
	return decodeJSON(text)
}
