package ca

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"io"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Keys is a place where signing keys of authorities are made, found, used and
// destroyed. No private key comes out of it.
//
// A place may be away for a while, such as a token that was pulled out. Then
// Find still returns the key, which signs again as soon as the place is back, and
// refuses until then.
type Keys interface {
	// Make makes an ECDSA P-256 key for the authority with that serial number.
	// where is what finds it again, to be stored beside the certificate; it is no
	// secret to who can read the database.
	Make(ctx context.Context, serial string) (key crypto.Signer, where []byte, err error)

	// Find returns the key of the authority with that serial number and public
	// key. It is an error if the key is there and belongs to something else.
	Find(ctx context.Context, serial string, where []byte, pub crypto.PublicKey) (crypto.Signer, error)

	// Destroy makes the key useless for good. Destroying it again changes nothing.
	Destroy(ctx context.Context, serial string, where []byte) error

	// Holds reports whether where is one of this place.
	Holds(where []byte) bool
}

// makeKey makes a key in the first place, and destroys it if the transaction is
// undone.
func (c *CA) makeKey(ctx context.Context, tx *store.Tx, serial string) (crypto.Signer, []byte, error) {
	place := c.keys[0]
	key, where, err := place.Make(ctx, serial)
	if err != nil {
		return nil, nil, fmt.Errorf("make key: %w", err)
	}
	tx.OnUndo(func() {
		// If it fails, a key stays that no certificate names.
		_ = place.Destroy(context.WithoutCancel(ctx), serial, where)
	})
	return key, where, nil
}

// findKey finds a key in whichever place holds it.
func (c *CA) findKey(ctx context.Context, serial string, where []byte, pub crypto.PublicKey) (crypto.Signer, error) {
	for _, place := range c.keys {
		if place.Holds(where) {
			return place.Find(ctx, serial, where, pub)
		}
	}
	return absent{pub}, nil
}

// absent is a key in a place that this server does not have. Everything but
// signing goes on without it.
type absent struct{ pub crypto.PublicKey }

func (k absent) Public() crypto.PublicKey { return k.pub }

func (k absent) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, errs.E(errs.Unavailable, "the key of the certificate authority is in a place that this server is not configured to use")
}

// Sealed returns the keys that are in the database, sealed under the master key.
func Sealed(ring *keyring.Ring) Keys { return sealed{ring} }

type sealed struct{ ring *keyring.Ring }

// A sealedKey signs. Unlike the key in it, it cannot be encoded or exported.
type sealedKey struct{ key *ecdsa.PrivateKey }

func (k sealedKey) Public() crypto.PublicKey { return k.key.Public() }

func (k sealedKey) Sign(random io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	return k.key.Sign(random, digest, opts)
}

func (s sealed) Make(_ context.Context, serial string) (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	where, err := sealKey(s.ring, serial, key)
	return sealedKey{key}, where, err
}

func (s sealed) Find(_ context.Context, serial string, where []byte, pub crypto.PublicKey) (crypto.Signer, error) {
	key, err := openKey(s.ring, serial, where, pub)
	if err != nil {
		return nil, err
	}
	return sealedKey{key}, nil
}

// Destroy does nothing: the key is where its caller keeps it, and nowhere else.
func (sealed) Destroy(context.Context, string, []byte) error { return nil }

func (sealed) Holds(where []byte) bool { return keyring.Sealed(where) }
