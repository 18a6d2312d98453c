package tokens

import (
	"crypto/hmac"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/sasl"
)

// A Portable has the data that another server needs to check one token. It has no key that works for any other
// token. Guesses can be tested against it, so it must be encrypted before it leaves a server.
type Portable struct {
	// Key and MAC form the hash, with a key for this token alone. A hash of format 1 has no such key, and is not
	// exported; Scram is then also used to check the password.
	Key []byte `json:"key,omitempty"`
	MAC []byte `json:"mac,omitempty"`

	Scram []byte `json:"scram,omitempty"` // in scramFormat2
}

// A token that came from another server is stored as this format and its Portable, sealed for its owner.
const (
	hashMoved    = 3
	movedPurpose = "registry/moved/1\x00"
)

// ImportedPurpose seals the hash of a password that another broker has made.
const ImportedPurpose = "registry/imported/1\x00"

func hasFormat(hash []byte, format byte) bool { return len(hash) > 0 && hash[0] == format }

// Check is CheckToken that also knows the tokens that came from another server.
func (r *Maker) Check(owner auth.Principal, stored []byte, token secret.String) bool {
	if !hasFormat(stored, hashMoved) {
		return CheckToken(r.core.Ring, owner, stored, token)
	}
	p, err := r.openMoved(owner, stored)
	if err != nil {
		r.core.Log.Error("the stored token is damaged; rotate it", "client", owner.String(), "err", err)
		return false
	}
	if len(p.Key) > 0 {
		return hmac.Equal(hashWith(p.Key, token), p.MAC)
	}
	want, salt, err := parseKeys(p.Scram)
	if err != nil {
		return false
	}
	got, err := sasl.NewKeys(token.Reveal(), salt)
	return err == nil && hmac.Equal(got.Stored[:], want.Stored[:])
}

// NeedsRehash reports whether a hash should be computed again when its token is next presented. That is so if
// the hash cannot move to another server, or came from one and is slow to check.
func NeedsRehash(hash, scram []byte) bool {
	return hasFormat(hash, hashMoved) || hasFormat(hash, hashFormat1) && len(scram) == 0
}

func (r *Maker) openMoved(owner auth.Principal, stored []byte) (p Portable, err error) {
	plain, err := r.core.Ring.Open(movedPurpose+ScramOwner(owner), stored[1:])
	if err != nil {
		return p, err
	}
	err = json.Unmarshal(plain, &p)
	return p, err
}

// Export returns a stored token for another server, or nil if it cannot move.
func (r *Maker) Export(owner auth.Principal, hash, scram []byte) (*Portable, error) {
	if hasFormat(hash, hashMoved) {
		p, err := r.openMoved(owner, hash)
		return &p, err
	}
	var p Portable
	if hasFormat(hash, hashFormat2) && len(hash) == StoredLength {
		p.Key = tokenKey(r.core.Ring, owner, hash[1:1+saltLength])
		p.MAC = hash[1+saltLength:]
	}
	if len(scram) > 0 {
		keys, salt, err := r.OpenKeys(ScramOwner(owner), scram)
		if err != nil {
			return nil, err
		}
		if salt == nil {
			salt = r.SaltOf(owner)
		}
		p.Scram = keysWithSalt(keys, salt)
	}
	if p.Key == nil && p.Scram == nil {
		return nil, nil
	}
	return &p, nil
}

// Import returns the values to store for a token from Export. For a nil token, they are empty.
func (r *Maker) Import(owner auth.Principal, p *Portable) (hash, scram []byte, err error) {
	if p == nil {
		return nil, nil, nil
	}
	_, salt, err := parseKeys(p.Scram)
	hasScram := err == nil && salt != nil
	if !hasScram && (len(p.Key) != macLength || len(p.MAC) != macLength) {
		return nil, nil, errs.E(errs.Invalid, "the secret of %q is of an unknown kind; upgrade this server", iam.Clip(owner.ID))
	}
	plain, err := json.Marshal(p)
	if err != nil {
		return nil, nil, err
	}
	sealed, err := r.core.Ring.Seal(movedPurpose+ScramOwner(owner), plain)
	if err != nil {
		return nil, nil, err
	}
	if hasScram {
		scram, err = r.core.Ring.Seal(ScramPurpose+ScramOwner(owner), p.Scram)
	}
	return append([]byte{hashMoved}, sealed...), scram, err
}
