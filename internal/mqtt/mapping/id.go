package mapping

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	maxID      = 36
	hashDigits = 8
)

// DeviceID returns the ID of the device that has a name in topics, and reports whether
// there is one. The levels of a name such as hall/pump are joined with dots.
//
// With ConvertIDs, any other name gets a readable part and a hash, so that two names
// never share an ID by accident: "Küche 1" becomes Kuche_1-2da14dd0. IDs are stored,
// so this must never change.
func (m Mapping) DeviceID(name string) (string, bool) {
	id := strings.ReplaceAll(name, "/", ".")
	check := auth.CheckDeviceID
	if m.ConvertIDs {
		check = auth.CheckName // long names and those with colons keep the IDs that they have been given
	}
	if check("", id) == nil && isReversible(name) {
		return id, true
	}
	if !m.ConvertIDs || name == "" {
		return "", false
	}
	sum := sha256.Sum256([]byte(name))
	readable := readablePart(id)
	readable = readable[:min(len(readable), maxID-1-hashDigits)]
	return strings.TrimLeft(readable+"-"+hex.EncodeToString(sum[:hashDigits/2]), "-"), true
}

// NameOf returns the name that a device has in topics. If registration converted the name, the original is in the description.
func (m Mapping) NameOf(id, description string) string {
	if converted, ok := m.DeviceID(description); ok && m.ConvertIDs && converted == id {
		return description
	}
	return id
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
	unaccented := strings.Map(func(c rune) rune {
		if unicode.Is(unicode.Mn, c) {
			return -1
		}
		return c
	}, norm.NFD.String(name))
	words := strings.FieldsFunc(unaccented, func(c rune) bool {
		return c > unicode.MaxASCII || !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("._-", c)
	})
	return strings.Join(words, "_")
}
