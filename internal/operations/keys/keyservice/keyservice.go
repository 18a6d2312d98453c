// Package keyservice reaches the services that can lock the master key: Vault and OpenBao,
// AWS KMS, a PKCS#11 token, and systemd's credentials.
//
// Addresses and credentials come from the process's environment, at each use. They never come from
// a request or from the data folder, so neither can make a server send its credentials elsewhere.
package keyservice

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/pki/ca/token"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// timeout bounds one use of a service, including the request for a role's credentials.
const timeout = 8 * time.Second

// purpose is bound to the wrapped key, if the service supports that. AWS shows it in CloudTrail.
const purpose = "keepmq master key"

// Services implements keyring.KeyService for all kinds of protection.
type Services struct {
	// Token returns the process's PKCS#11 token, or nil if it has none.
	Token func() (*token.Token, error)
}

// Wrap implements keyring.KeyService.
func (s Services) Wrap(ctx context.Context, p keyring.Protection, key []byte) (wrapped []byte, resolved keyring.Protection, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch p.Kind {
	case keyring.Vault:
		wrapped, err = vaultWrap(ctx, p, key)
	case keyring.AWSKMS:
		wrapped, p.Name, err = kmsWrap(ctx, p.Name, key)
	case keyring.PKCS11:
		wrapped, err = s.withToken((*token.Token).Encrypt, p.Name, key)
	case keyring.Systemd:
		wrapped, err = credentialWrap(p.Name, key)
	default:
		err = errNoService
	}
	return wrapped, p, err
}

// Unwrap implements keyring.KeyService.
func (s Services) Unwrap(ctx context.Context, p keyring.Protection, wrapped []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch p.Kind {
	case keyring.Vault:
		return vaultUnwrap(ctx, p, wrapped)
	case keyring.AWSKMS:
		return kmsUnwrap(ctx, p.Name, wrapped)
	case keyring.PKCS11:
		return s.withToken((*token.Token).Decrypt, p.Name, wrapped)
	case keyring.Systemd:
		return credentialUnwrap(p.Name, wrapped)
	}
	return nil, errNoService
}

var errNoService = errs.E(errs.Invalid, "there is no such key service")

func (s Services) withToken(use func(*token.Token, string, []byte) ([]byte, error), label string, in []byte) ([]byte, error) {
	t, err := s.Token()
	if err != nil {
		return nil, err
	}
	if t == nil {
		return nil, errs.E(errs.Invalid, "the configuration names no token; set ca.pkcs11.module, token and pin_file, and give --config")
	}
	return use(t, label, in)
}
