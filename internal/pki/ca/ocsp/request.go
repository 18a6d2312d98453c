// Package ocsp reads requests for the status of certificates and writes the
// answers, and it asks others and reads what they answer (RFC 6960).
//
// It keeps nothing, decides nothing, sends nothing, and knows no certificates: its
// caller does.
package ocsp

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // names an authority in requests, and protects nothing
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"math/big"
)

const (
	// MaxRequest is how long a request may be, in bytes. One about a single
	// certificate has about a hundred.
	MaxRequest = 8 << 10

	maxCertificates = 20
	maxNonce        = 128 // bytes (RFC 9654, section 2.1)
)

var (
	oidNonce  = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 2}
	oidSHA1   = asn1.ObjectIdentifier{1, 3, 14, 3, 2, 26}
	oidSHA256 = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 1}
	oidSHA384 = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 2}
	oidSHA512 = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 3}
)

// A CertID names a certificate by hashes of its issuer and by its serial number.
type CertID struct {
	Serial *big.Int

	algorithm asn1.ObjectIdentifier
	name, key []byte
	raw       asn1.RawValue // as it was asked, and is answered
}

// A Request asks for the status of certificates.
type Request struct {
	IDs   []CertID
	Nonce []byte // nil: none
}

// The parts of a request, as they are written.
type (
	certID struct {
		Algorithm pkix.AlgorithmIdentifier
		Name, Key []byte
		Serial    *big.Int
	}
	single struct {
		ID         asn1.RawValue
		Extensions []pkix.Extension `asn1:"explicit,optional,tag:0"`
	}
	asked struct {
		Version    int           `asn1:"explicit,optional,default:0,tag:0"`
		Requestor  asn1.RawValue `asn1:"explicit,optional,tag:1"`
		List       []single
		Extensions []pkix.Extension `asn1:"explicit,optional,tag:2"`
	}
	request struct {
		Asked     asked
		Signature asn1.RawValue `asn1:"explicit,optional,tag:0"`
	}
)

var errRequest = errors.New("not an OCSP request that can be answered")

// ParseRequest reads a request. Who signed it, if anybody, is not looked at:
// everybody gets the same answers.
func ParseRequest(der []byte) (*Request, error) {
	var in request
	if len(der) > MaxRequest {
		return nil, errRequest
	}
	if rest, err := asn1.Unmarshal(der, &in); err != nil || len(rest) > 0 || in.Asked.Version != 0 {
		return nil, errRequest
	}
	if n := len(in.Asked.List); n == 0 || n > maxCertificates {
		return nil, errRequest
	}
	out := &Request{}
	for _, s := range in.Asked.List {
		id, err := readID(s.ID)
		if err != nil {
			return nil, err
		}
		for _, x := range s.Extensions {
			if x.Critical {
				return nil, errRequest
			}
		}
		out.IDs = append(out.IDs, id)
	}
	for _, x := range in.Asked.Extensions {
		switch {
		case x.Id.Equal(oidNonce) && out.Nonce == nil:
			if rest, err := asn1.Unmarshal(x.Value, &out.Nonce); err != nil || len(rest) > 0 || len(out.Nonce) == 0 || len(out.Nonce) > maxNonce {
				return nil, errRequest
			}
		case x.Critical || x.Id.Equal(oidNonce):
			return nil, errRequest
		}
	}
	return out, nil
}

func readID(raw asn1.RawValue) (CertID, error) {
	var id certID
	if !whole(raw.FullBytes, &id) || id.Serial == nil {
		return CertID{}, errRequest
	}
	return CertID{Serial: id.Serial, algorithm: id.Algorithm.Algorithm, name: id.Name, key: id.Key, raw: raw}, nil
}

// IssuedBy reports whether the certificate is said to be of issuer.
func (id CertID) IssuedBy(issuer *x509.Certificate) bool {
	key, err := publicKey(issuer)
	if err != nil {
		return false
	}
	var hash func([]byte) []byte
	switch {
	case id.algorithm.Equal(oidSHA1):
		hash = func(b []byte) []byte { h := sha1.Sum(b); return h[:] } //nolint:gosec // as above
	case id.algorithm.Equal(oidSHA256):
		hash = func(b []byte) []byte { h := sha256.Sum256(b); return h[:] }
	case id.algorithm.Equal(oidSHA384):
		hash = func(b []byte) []byte { h := sha512.Sum384(b); return h[:] }
	case id.algorithm.Equal(oidSHA512):
		hash = func(b []byte) []byte { h := sha512.Sum512(b); return h[:] }
	default:
		return false
	}
	return bytes.Equal(hash(issuer.RawSubject), id.name) && bytes.Equal(hash(key), id.key)
}

// publicKey returns the bits of a certificate's key, without its algorithm.
func publicKey(c *x509.Certificate) ([]byte, error) {
	var spki struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	if _, err := asn1.Unmarshal(c.RawSubjectPublicKeyInfo, &spki); err != nil {
		return nil, err
	}
	return spki.Key.RightAlign(), nil
}
