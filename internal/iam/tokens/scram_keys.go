package tokens

import (
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/sasl"
)

// SCRAM keys that were made on another server are stored with that server's salt:
//
//	format 2 | StoredKey 32 | ServerKey 32 | salt 16
const scramFormat2 = 2

func keysWithSalt(k sasl.Keys, salt []byte) []byte {
	return slices.Concat([]byte{scramFormat2}, k.Stored[:], k.Server[:], salt)
}

func parseKeys(plain []byte) (k sasl.Keys, salt []byte, err error) {
	switch {
	case len(plain) == ScramLength && plain[0] == ScramFormat1:
	case len(plain) == ScramLength+saltOfSCRAM && plain[0] == scramFormat2:
		salt = plain[ScramLength:]
	default:
		return k, nil, errors.New("stored SCRAM keys are of another format")
	}
	copy(k.Stored[:], plain[1:])
	copy(k.Server[:], plain[1+sha256.Size:])
	return k, salt, nil
}

// OpenKeys decrypts stored SCRAM keys. salt is nil if it is the one of SaltOf.
func (r *Maker) OpenKeys(owner string, sealed []byte) (k sasl.Keys, salt []byte, err error) {
	plain, err := r.core.Ring.Open(ScramPurpose+owner, sealed)
	if err != nil {
		return k, nil, err
	}
	return parseKeys(plain)
}

// KeepSalt returns the SCRAM keys to store for f; before has the owner's previous sealed keys. A client gets its
// salt before it shows which of two tokens it has, so the salt from another server is kept across rotations.
func (r *Maker) KeepSalt(owner auth.Principal, before []byte, f Fresh) ([]byte, error) {
	_, salt, err := r.OpenKeys(ScramOwner(owner), before)
	if err != nil || salt == nil || f.Scram == nil {
		return f.Scram, nil //nolint:nilerr // a rotation is what mends missing or damaged keys
	}
	keys, err := sasl.NewKeys(f.Token.Reveal(), salt)
	if err != nil {
		return nil, err
	}
	return r.core.Ring.Seal(ScramPurpose+ScramOwner(owner), keysWithSalt(keys, salt))
}
