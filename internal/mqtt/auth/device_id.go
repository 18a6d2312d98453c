package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/accents"
)

const (
	maxID      = 36
	hashDigits = 8
)

// DeviceID returns the ID of the device that has a name in topics, and reports whether
// there is one. The levels of a name such as hall/pump are joined with dots.
//
// With convert, any other name gets a readable part and a hash, so that two names
// never share an ID by accident: "Küche 1" becomes Kuche_1-2da14dd0. IDs are stored,
// so this must never change.
func DeviceID(name string, convert bool) (string, bool) {
	id := strings.ReplaceAll(name, "/", ".")
	check := CheckDeviceID
	if convert {
		check = CheckName // long names and those with colons keep the IDs that they have been given
	}
	if check("", id) == nil && isReversible(name) {
		return id, true
	}
	if !convert || name == "" {
		return "", false
	}
	sum := sha256.Sum256([]byte(name))
	readable := readablePart(id)
	readable = readable[:min(len(readable), maxID-1-hashDigits)]
	return strings.TrimLeft(readable+"-"+hex.EncodeToString(sum[:hashDigits/2]), "-"), true
}

// isReversible reports whether the levels of a name can be recovered from its ID, and the ID can be used in a URL.
func isReversible(name string) bool {
	if !strings.Contains(name, "/") {
		return name != "." && name != ".."
	}
	return !strings.Contains(name, ".") && !strings.Contains("/"+name+"/", "//")
}

// readablePart drops accents, and puts one underscore for each run of other characters that an ID cannot have.
func readablePart(name string) string {
	words := strings.FieldsFunc(accents.Drop(name), func(c rune) bool {
		return c > unicode.MaxASCII || !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("._-", c)
	})
	return strings.Join(words, "_")
}
