package keyring

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"regexp"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// The kinds of Protection.
const (
	File    = "file" // none but the file's permissions
	Vault   = "vault"
	AWSKMS  = "aws-kms"
	PKCS11  = "pkcs11"
	Systemd = "systemd"
)

// A Protection names the key of a key service that locks the master key. It is stored in
// the clear, and never holds a credential.
type Protection struct {
	Kind    string `json:"kind"`
	Name    string `json:"name,omitempty"`    // of the key, or of systemd's credential
	Address string `json:"address,omitempty"` // of Vault
	Mount   string `json:"mount,omitempty"`   // of Vault's transit engine
}

// Names become parts of paths and URLs.
var (
	simpleName = regexp.MustCompile(`^\w[\w.-]{0,127}$`)
	kmsName    = regexp.MustCompile(`^\w[\w:/-]{0,511}$`)
	mountName  = regexp.MustCompile(`^\w[\w.-]{0,63}(/\w[\w.-]{0,63}){0,7}$`)
)

// Validate reports the first mistake in p.
func (p Protection) Validate() error {
	if p.Kind != Vault && (p.Address != "" || p.Mount != "") {
		return errs.E(errs.Invalid, "address and mount are only for the kind %s", Vault)
	}
	switch p.Kind {
	case File:
		if p.Name != "" {
			return errs.E(errs.Invalid, "name: a plain file has no key to name; leave it out")
		}
		return nil
	case AWSKMS:
		if !kmsName.MatchString(p.Name) {
			return errs.E(errs.Invalid, "name must be the id, the alias or the ARN of a KMS key, such as alias/keepmq")
		}
		return nil
	case Vault, PKCS11, Systemd:
		if !simpleName.MatchString(p.Name) {
			return errs.E(errs.Invalid, "name must have 1 to 128 letters, digits, dots, dashes or underscores, such as keepmq")
		}
	default:
		return errs.E(errs.Invalid, "kind must be %s, %s, %s, %s or %s", File, Vault, AWSKMS, PKCS11, Systemd)
	}
	if p.Kind != Vault {
		return nil
	}
	u, err := url.Parse(p.Address)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || len(p.Address) > 500 {
		return errs.E(errs.Invalid, "address must be a URL of up to 500 characters such as https://vault.example.com:8200, without a user or a query")
	}
	if !mountName.MatchString(p.Mount) {
		return errs.E(errs.Invalid, "mount must be the path of Vault's transit engine, such as transit")
	}
	return nil
}

// String describes p for people.
func (p Protection) String() string {
	switch p.Kind {
	case Vault:
		return fmt.Sprintf("the key %s/%s in Vault at %s", p.Mount, p.Name, p.Address)
	case AWSKMS:
		return "the AWS KMS key " + p.Name
	case PKCS11:
		return "the key " + p.Name + " in the PKCS#11 token"
	case Systemd:
		return "the systemd credential " + p.Name
	}
	return "file permissions only"
}

// A KeyService wraps short keys with a key that is outside the data folder. Its errors have
// the code errs.Invalid if trying again cannot help this process.
type KeyService interface {
	// Wrap also returns the Protection to store, in which an alias may have been resolved.
	Wrap(ctx context.Context, p Protection, key []byte) ([]byte, Protection, error)
	Unwrap(ctx context.Context, p Protection, wrapped []byte) ([]byte, error)
}

// A Warner is a KeyService that can predict that it will stop working.
type Warner interface {
	// Warning returns the reason and its remedy, or "".
	Warning(ctx context.Context, p Protection) string
}

// noService is the KeyService of a Master that was given none.
type noService struct{}

var errNoService = errs.E(errs.Invalid, "this command cannot use a key service")

func (noService) Wrap(_ context.Context, p Protection, _ []byte) ([]byte, Protection, error) {
	return nil, p, errNoService
}

func (noService) Unwrap(context.Context, Protection, []byte) ([]byte, error) {
	return nil, errNoService
}

type lockedError struct{ error }

func (e lockedError) Unwrap() error { return e.error }

// IsLocked reports whether err means that the key service did not unlock the master key, but may later.
func IsLocked(err error) bool { return errors.As(err, new(lockedError)) }

func unlockError(p Protection, err error) error {
	err = errs.While("cannot unlock the master key with "+p.String(), err)
	if errs.CodeOf(err) == errs.Invalid {
		return err
	}
	return lockedError{err}
}

// lock returns the file for keys under p. Every file gets a key of its own, so it is
// wrapped with the newest version of the service's key.
func (m *Master) lock(ctx context.Context, keys *masterKeys, p Protection) (masterFile, error) {
	if err := p.Validate(); err != nil {
		return masterFile{}, err
	}
	set, err := keys.marshal()
	if err != nil || p.Kind == File {
		return masterFile{Format: plainFormat, Keyset: set}, err
	}
	defer clear(set)
	key := make([]byte, keySize)
	defer clear(key)
	_, _ = rand.Read(key) // never fails
	wrapped, resolved, err := m.wrapKey(ctx, p, key)
	if err != nil {
		return masterFile{}, errs.While("cannot use "+p.String(), err)
	}
	gcm, err := fileCipher(key)
	if err != nil {
		return masterFile{}, err
	}
	sealed := gcm.Seal(nil, nil, set, []byte(protectedFormat))
	return masterFile{Format: protectedFormat, Protection: &resolved, WrappedKey: wrapped, SealedKeyset: sealed}, nil
}

// wrapKey also unwraps the result, because a credential may be allowed to encrypt but not to decrypt.
// That must be detected now, and not at the next start.
func (m *Master) wrapKey(ctx context.Context, p Protection, key []byte) ([]byte, Protection, error) {
	wrapped, resolved, err := m.service.Wrap(ctx, p, key)
	if err != nil {
		return nil, p, err
	}
	if err := resolved.Validate(); err != nil {
		return nil, p, err
	}
	back, err := m.service.Unwrap(ctx, resolved, wrapped)
	if err != nil {
		return nil, p, err
	}
	defer clear(back)
	if !hmac.Equal(back, key) {
		return nil, p, errs.E(errs.Unavailable, "it does not decrypt what it has encrypted")
	}
	return wrapped, resolved, nil
}

// unlock returns the keys of a file.
func (m *Master) unlock(ctx context.Context, f masterFile) (*masterKeys, error) {
	if f.Protection == nil {
		return parseKeys(f.Keyset)
	}
	key, err := m.service.Unwrap(ctx, *f.Protection, f.WrappedKey)
	if err != nil {
		return nil, unlockError(*f.Protection, err)
	}
	defer clear(key)
	gcm, err := fileCipher(key)
	if err != nil {
		return nil, damagedMaster(m.path, err)
	}
	set, err := gcm.Open(nil, nil, f.SealedKeyset, []byte(protectedFormat))
	if err != nil {
		return nil, damagedMaster(m.path, err)
	}
	defer clear(set)
	return parseKeys(set)
}

func fileCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
