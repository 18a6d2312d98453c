package keyservice

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"os"
	"path/filepath"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const minCredential = 32

func credentialWrap(name string, key []byte) ([]byte, error) {
	gcm, err := credentialCipher(name)
	if err != nil {
		return nil, err
	}
	return gcm.Seal(nil, nil, key, nil), nil
}

func credentialUnwrap(name string, wrapped []byte) ([]byte, error) {
	gcm, err := credentialCipher(name)
	if err != nil {
		return nil, err
	}
	key, err := gcm.Open(nil, nil, wrapped, nil)
	if err != nil {
		return nil, errs.E(errs.Invalid, "it is not the credential that locked the master key; put that one back")
	}
	return key, nil
}

// credentialCipher derives a key from a credential. systemd fixes the credentials before the process starts, so
// there is no point in waiting for one.
func credentialCipher(name string) (cipher.AEAD, error) {
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if dir == "" {
		return nil, errs.E(errs.Invalid,
			"CREDENTIALS_DIRECTORY is not set; give the unit LoadCredentialEncrypted=%s, and other commands CREDENTIALS_DIRECTORY=/run/credentials/UNIT", name)
	}
	secret, err := os.ReadFile(filepath.Join(dir, name)) //nolint:gosec // Protection.Validate allows no path
	if err != nil {
		return nil, errs.E(errs.Invalid, "%v; give the unit LoadCredentialEncrypted=%s", err, name)
	}
	defer clear(secret)
	if len(secret) < minCredential {
		return nil, errs.E(errs.Invalid, "it has %d bytes, and must have at least %d random ones", len(secret), minCredential)
	}
	key, err := hkdf.Key(sha256.New, secret, nil, purpose, 32)
	if err != nil {
		return nil, err
	}
	defer clear(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
