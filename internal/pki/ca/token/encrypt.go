//go:build pkcs11 && cgo

package token

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/miekg/pkcs11"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	nonceSize = 12
	tagBits   = 128
)

// Encrypt encrypts a short text in AES-GCM, with the token's AES key that has that label.
func (t *Token) Encrypt(label string, plaintext []byte) ([]byte, error) {
	return use(t, func(c *connection, s pkcs11.SessionHandle) ([]byte, error) {
		key, err := c.findAES(s, label)
		if err != nil {
			return nil, err
		}
		nonce := make([]byte, nonceSize)
		_, _ = rand.Read(nonce) // never fails
		params := pkcs11.NewGCMParams(nonce, nil, tagBits)
		defer params.Free()
		if err := c.lib.EncryptInit(s, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_GCM, params)}, key); err != nil {
			return nil, fmt.Errorf("encrypt in the token: %w", err)
		}
		sealed, err := c.lib.Encrypt(s, plaintext)
		if err != nil {
			return nil, fmt.Errorf("encrypt in the token: %w", err)
		}
		return append(params.IV(), sealed...), nil // some tokens choose the nonce themselves
	})
}

// Decrypt decrypts what Encrypt has returned.
func (t *Token) Decrypt(label string, sealed []byte) ([]byte, error) {
	if len(sealed) <= nonceSize {
		return nil, errs.E(errs.Invalid, "the text to decrypt is too short")
	}
	return use(t, func(c *connection, s pkcs11.SessionHandle) ([]byte, error) {
		key, err := c.findAES(s, label)
		if err != nil {
			return nil, err
		}
		params := pkcs11.NewGCMParams(sealed[:nonceSize], nil, tagBits)
		defer params.Free()
		if err := c.lib.DecryptInit(s, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_GCM, params)}, key); err != nil {
			return nil, fmt.Errorf("decrypt in the token: %w", err)
		}
		plain, err := c.lib.Decrypt(s, sealed[nonceSize:])
		if err != nil {
			return nil, fmt.Errorf("decrypt in the token: %w", err)
		}
		return plain, nil
	})
}

// findAES returns the AES key with that label.
func (c *connection) findAES(s pkcs11.SessionHandle, label string) (pkcs11.ObjectHandle, error) {
	template := []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY),
		pkcs11.NewAttribute(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		pkcs11.NewAttribute(pkcs11.CKA_LABEL, label),
	}
	if err := c.lib.FindObjectsInit(s, template); err != nil {
		return 0, fmt.Errorf("look for key: %w", err)
	}
	found, _, err := c.lib.FindObjects(s, 2)
	if err = errors.Join(err, c.lib.FindObjectsFinal(s)); err != nil {
		return 0, fmt.Errorf("look for key: %w", err)
	}
	if len(found) != 1 {
		return 0, noAESKey{errs.E(errs.Unavailable, "the token must have exactly one AES key with the label %q", label)}
	}
	return found[0], nil
}

// noAESKey, like errNoKey, is worth a retry on a new connection: a module may not have seen a new key yet.
type noAESKey struct{ error }

func (e noAESKey) Unwrap() error { return e.error }
