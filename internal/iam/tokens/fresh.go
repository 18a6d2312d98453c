package tokens

import (
	"crypto/sha256"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/sasl"
)

// For SCRAM a token is kept a second time: as the keys that prove and check
// knowledge of it, sealed for its owner. What is stored is a format, and
//
//	format 1 | StoredKey 32 | ServerKey 32
//
// The salt is not stored. It is a keyed hash of the owner's name, so that it is
// the same for a name that exists, one that does not and one that will. Only
// keys from another server have theirs with them: see scramFormat2. A salt serves to keep
// two equal passwords apart, and one table from serving for many: ours are
// random, 190 bits long, and of one installation.
const (
	ScramFormat1 = 1
	ScramLength  = 1 + 2*sha256.Size
	ScramPurpose = "registry/scram/1\x00"
	scramSalt    = "registry/scram-salt/1"
	saltOfSCRAM  = 16
)

// A Fresh token has not been stored yet.
type Fresh struct {
	Token    secret.String
	Scram    []byte // sealed; nil: SCRAM does not work yet
	Imported []byte // a hash of a password, sealed, that is good in place of the token; nil: none
}

// NewFresh makes a token for owner. It takes a millisecond or more: do it before
// a transaction.
func (r *Maker) NewFresh(owner auth.Principal) (Fresh, error) {
	return r.freshOf(owner, NewToken())
}

// ChosenFresh is NewFresh with a token that somebody has chosen, unless it is empty.
func (r *Maker) ChosenFresh(owner auth.Principal, token secret.String) (Fresh, error) {
	f, err := WithoutSCRAM(owner, token)
	if err != nil {
		return Fresh{}, err
	}
	return r.freshOf(owner, f.Token)
}

// WithoutSCRAM is ChosenFresh for a token that works only as a password. It takes microseconds.
func WithoutSCRAM(owner auth.Principal, token secret.String) (Fresh, error) {
	if token.Reveal() == "" {
		return Fresh{Token: NewToken()}, nil
	}
	if err := checkChosen(owner, token.Reveal()); err != nil {
		return Fresh{}, err
	}
	return Fresh{Token: token}, nil
}

func (r *Maker) freshOf(owner auth.Principal, token secret.String) (Fresh, error) {
	f := Fresh{Token: token}
	k, err := sasl.NewKeys(f.Token.Reveal(), r.SaltOf(owner))
	if err != nil {
		return f, err
	}
	f.Scram, err = r.SealKeys(owner, k)
	return f, err
}

// ScramOwner is the name under which the keys of p are sealed. A device and a
// gateway never share one, and which of the two it is may not be known yet.
func ScramOwner(p auth.Principal) string {
	if p.Kind == auth.Gateway {
		p.Kind = auth.Device
	}
	return p.String()
}

// SaltOf returns the SCRAM salt of owner.
func (r *Maker) SaltOf(owner auth.Principal) []byte {
	return r.core.Ring.MAC(scramSalt, []byte(ScramOwner(owner)))[:saltOfSCRAM]
}

// SealKeys encrypts the SCRAM keys of owner for the store.
func (r *Maker) SealKeys(owner auth.Principal, k sasl.Keys) ([]byte, error) {
	plain := make([]byte, 1, ScramLength)
	plain[0] = ScramFormat1
	plain = append(append(plain, k.Stored[:]...), k.Server[:]...)
	return r.core.Ring.Seal(ScramPurpose+ScramOwner(owner), plain)
}
