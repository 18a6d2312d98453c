//go:build pkcs11 && cgo

package token

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/big"

	"github.com/miekg/pkcs11"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// labelStart begins the name that a person sees beside the key in the token.
const labelStart = "keepmq "

// Make implements ca.Keys. If the program ends before the authority is stored, a
// key stays in the token that no certificate names.
func (t *Token) Make(_ context.Context, serial string) (crypto.Signer, []byte, error) {
	id, err := hex.DecodeString(serial)
	if err != nil || len(id) == 0 {
		return nil, nil, fmt.Errorf("serial number %q is not hexadecimal", serial)
	}
	curve, err := asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}) // P-256
	if err != nil {
		return nil, nil, err
	}
	pub, err := use(t, func(c *connection, s pkcs11.SessionHandle) (*ecdsa.PublicKey, error) {
		// The public half is in the certificate, so it need not stay.
		public := []*pkcs11.Attribute{
			pkcs11.NewAttribute(pkcs11.CKA_EC_PARAMS, curve),
			pkcs11.NewAttribute(pkcs11.CKA_TOKEN, false),
			pkcs11.NewAttribute(pkcs11.CKA_VERIFY, true),
			pkcs11.NewAttribute(pkcs11.CKA_ID, id),
		}
		private := []*pkcs11.Attribute{
			pkcs11.NewAttribute(pkcs11.CKA_TOKEN, true),
			pkcs11.NewAttribute(pkcs11.CKA_PRIVATE, true),
			pkcs11.NewAttribute(pkcs11.CKA_SENSITIVE, true),
			pkcs11.NewAttribute(pkcs11.CKA_EXTRACTABLE, false),
			pkcs11.NewAttribute(pkcs11.CKA_SIGN, true),
			pkcs11.NewAttribute(pkcs11.CKA_ID, id),
			pkcs11.NewAttribute(pkcs11.CKA_LABEL, labelStart+serial),
		}
		mechanism := []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_EC_KEY_PAIR_GEN, nil)}
		handle, _, err := c.lib.GenerateKeyPair(s, mechanism, public, private)
		if err != nil {
			return nil, fmt.Errorf("make key in the token: %w", err)
		}
		point, err := c.lib.GetAttributeValue(s, handle, []*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_EC_POINT, nil)})
		if err != nil {
			return nil, fmt.Errorf("read public key from the token: %w", err)
		}
		return publicKey(point[0].Value)
	})
	if err != nil {
		return nil, nil, err
	}
	return key{t, id, pub}, whereOf(id), nil
}

// publicKey reads the point of a P-256 key: an OCTET STRING, or, from some
// tokens, only what is in it.
func publicKey(b []byte) (*ecdsa.PublicKey, error) {
	var point []byte
	if rest, err := asn1.Unmarshal(b, &point); err != nil || len(rest) > 0 {
		point = b
	}
	pub, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), point)
	if err != nil {
		return nil, fmt.Errorf("the token made a key that is not of P-256: %w", err)
	}
	return pub, nil
}

// Find implements ca.Keys. It does not ask the token, which may be away.
func (t *Token) Find(_ context.Context, serial string, where []byte, pub crypto.PublicKey) (crypto.Signer, error) {
	id, err := hex.DecodeString(serial)
	if err != nil || !bytes.Equal(where, whereOf(id)) {
		return nil, errors.New("the place of the key belongs to another certificate")
	}
	p, ok := pub.(*ecdsa.PublicKey)
	if !ok {
		return nil, errors.New("the certificate is not for a key that the token makes")
	}
	return key{t, id, p}, nil
}

// Destroy implements ca.Keys.
func (t *Token) Destroy(_ context.Context, serial string, _ []byte) error {
	id, err := hex.DecodeString(serial)
	if err != nil {
		return fmt.Errorf("serial number %q is not hexadecimal", serial)
	}
	_, err = use(t, func(c *connection, s pkcs11.SessionHandle) (struct{}, error) {
		handle, err := c.find(s, id)
		if errors.Is(err, errNoKey) {
			return struct{}{}, nil
		}
		if err == nil {
			err = c.lib.DestroyObject(s, handle)
		}
		c.forget(id)
		return struct{}{}, err
	})
	return err
}

// A key is one in the token.
type key struct {
	token *Token
	id    []byte
	pub   *ecdsa.PublicKey
}

func (k key) Public() crypto.PublicKey { return k.pub }

// Sign has the token sign a digest. A signature that does not verify is never
// returned: the token has another key under this name, or made a mistake that could
// give the key away.
func (k key) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	raw, err := use(k.token, func(c *connection, s pkcs11.SessionHandle) ([]byte, error) {
		handle, err := c.find(s, k.id)
		if err != nil {
			return nil, err
		}
		if err := c.lib.SignInit(s, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_ECDSA, nil)}, handle); err != nil {
			return nil, fmt.Errorf("sign with the token: %w", err)
		}
		raw, err := c.lib.Sign(s, digest)
		if err != nil {
			return nil, fmt.Errorf("sign with the token: %w", err)
		}
		return raw, nil
	})
	if err != nil {
		return nil, err
	}
	half := len(raw) / 2
	sig, err := asn1.Marshal(struct{ R, S *big.Int }{new(big.Int).SetBytes(raw[:half]), new(big.Int).SetBytes(raw[half:])})
	if err != nil {
		return nil, fmt.Errorf("encode signature: %w", err)
	}
	if !ecdsa.VerifyASN1(k.pub, digest, sig) {
		return nil, errs.E(errs.Unavailable, "the key in the token is not the one of the certificate authority")
	}
	return sig, nil
}
