package tokens

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"uuid"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The alphabets and lengths of tokens.
const (
	Letters     = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	LowLetters  = "0123456789abcdefghijklmnopqrstuvwxyz"
	TokenLength = 32 // of 62 letters: 190 bits
)

// Random returns n letters of alphabet, each equally likely.
func Random(alphabet string, n int) string {
	out := make([]byte, 0, n)
	var buf [64]byte
	fair := 256 / len(alphabet) * len(alphabet) // bytes from here on would favour the first letters
	for len(out) < n {
		_, _ = rand.Read(buf[:]) // it never fails; the program ends if the system has no randomness
		for _, b := range buf {
			if int(b) < fair && len(out) < n {
				out = append(out, alphabet[int(b)%len(alphabet)])
			}
		}
	}
	return string(out)
}

// NewToken returns a new secret of 190 bits. Letters and digits only, so that
// it survives shells, double clicks and being read aloud.
func NewToken() secret.String { return secret.New(Random(Letters, TokenLength)) }

// A token that somebody has chosen has as many characters as the Watson IoT
// Platform allows: devices that come from there keep theirs.
// Passwords of MQTT users may be longer.
const minChosen, maxChosen, maxPassword = 8, 36, 128

// checkChosen checks a token that somebody has chosen for owner.
func checkChosen(owner auth.Principal, token string) error {
	most := maxChosen
	if owner.Kind == auth.User {
		most = maxPassword
	}
	if len(token) < minChosen || len(token) > most || strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return errs.E(errs.Invalid, "token must have %d to %d printable ASCII characters; omit it to get a random one", minChosen, most)
	}
	if typ, id := owner.TypeAndID(); strings.EqualFold(token, typ) || strings.EqualFold(token, id) || strings.Trim(token, token[:1]) == "" {
		return errs.E(errs.Invalid, "token must not be its owner's name or one repeated character")
	}
	return nil
}

// macer is the part of keyring.Ring that token hashes need.
type macer interface {
	MAC(purpose string, parts ...[]byte) []byte
}

// A stored token is its format, a salt and a keyed hash over owner, salt and
// token: of no use without the master key, nor under another owner's name.
//
// In format 1, all hashes of a server have one key. In format 2, each has its own, derived from
// owner and salt, which can move to another server without telling anything about the others.
const (
	hashFormat1  = 1
	hashFormat2  = 2
	saltLength   = 16
	macLength    = 32
	StoredLength = 1 + saltLength + macLength
	hashPurpose  = "registry/token/1"
	keyPurpose   = "registry/token-key/1"
	findPurpose  = "registry/lookup/1"
)

// HashToken returns what is stored for the token of owner.
func HashToken(m macer, owner auth.Principal, token secret.String) []byte {
	stored := make([]byte, 1+saltLength, StoredLength)
	stored[0] = hashFormat2
	_, _ = rand.Read(stored[1:])
	return append(stored, hashWith(tokenKey(m, owner, stored[1:]), token)...)
}

// EndedHash returns what is stored for a token that was ended without a successor. It is well-formed, and no token has it.
func EndedHash() []byte {
	stored := make([]byte, StoredLength)
	stored[0] = hashFormat2
	return stored
}

// IsEnded reports whether a stored hash is EndedHash.
func IsEnded(stored []byte) bool { return hmac.Equal(stored, EndedHash()) }

func tokenKey(m macer, owner auth.Principal, salt []byte) []byte {
	return m.MAC(keyPurpose, []byte(owner.String()), salt)
}

func hashWith(key []byte, token secret.String) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(token.Reveal()))
	return h.Sum(nil)
}

func tokenMAC(m macer, owner auth.Principal, salt []byte, token secret.String) []byte {
	return m.MAC(hashPurpose, []byte(owner.String()), salt, []byte(token.Reveal()))
}

// CheckToken reports whether token is the one that stored was made from. It
// takes the same time whatever the answer, also when stored is empty because
// the owner is unknown.
func CheckToken(m macer, owner auth.Principal, stored []byte, token secret.String) bool {
	if len(stored) != StoredLength {
		stored = make([]byte, StoredLength)
	}
	salt, want := stored[1:1+saltLength], stored[1+saltLength:]
	asFirst := hmac.Equal(tokenMAC(m, owner, salt, token), want)
	asSecond := hmac.Equal(hashWith(tokenKey(m, owner, salt), token), want)
	return asFirst && stored[0] == hashFormat1 || asSecond && stored[0] == hashFormat2
}

// FindHash returns the keyed hash under which a token without an owner's name
// (session, sign-in code, enrolment) is found again. It needs no salt: such
// tokens are random and never chosen by a person. use keeps the kinds apart.
func FindHash(m macer, use string, token secret.String) []byte {
	return m.MAC(findPurpose, []byte(use), []byte(token.Reveal()))
}

// NewUID returns a random id for a row.
func NewUID() string { return uuid.NewV7().String() }
