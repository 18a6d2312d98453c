package ocsp

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // names the responder, and protects nothing
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"time"
)

// A Failure says why there is no answer. It is not signed.
type Failure int

// The failures that we have (RFC 6960, section 4.2.1).
const (
	Malformed    Failure = 1 // the request cannot be read
	Internal     Failure = 2 // the responder has a fault
	TryLater     Failure = 3 // it has too much to do
	Unauthorized Failure = 6 // it does not answer for this authority
)

// Response returns the failure as a response.
func (f Failure) Response() []byte { return []byte{0x30, 3, 0x0a, 1, byte(f)} }

// What may be said of a certificate.
const (
	Good = iota
	Revoked
	Unknown
)

// A Status is what is said of one certificate.
type Status struct {
	ID        CertID
	State     int       // Good, Revoked or Unknown
	RevokedAt time.Time // of a revoked one
	Reason    int       // of RFC 5280, section 5.3.1
}

// An Answer is what is to be signed.
type Answer struct {
	Statuses   []Status
	Nonce      []byte // that of the request, or nil
	Now, Until time.Time
}

// The parts of a response, as they are written.
type (
	revokedInfo struct {
		At     time.Time     `asn1:"generalized"`
		Reason asn1.RawValue `asn1:"optional"`
	}
	singleStatus struct {
		ID     asn1.RawValue
		Status asn1.RawValue
		From   time.Time `asn1:"generalized"`
		Until  time.Time `asn1:"generalized,explicit,tag:0"`
	}
	responseData struct {
		Responder  asn1.RawValue
		Produced   time.Time `asn1:"generalized"`
		Responses  []singleStatus
		Extensions []pkix.Extension `asn1:"explicit,optional,omitempty,tag:1"`
	}
	basicResponse struct {
		Data      asn1.RawValue
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
		Certs     []asn1.RawValue `asn1:"explicit,tag:0"`
	}
	responseBytes struct {
		Type asn1.ObjectIdentifier
		Body []byte
	}
	response struct {
		Status asn1.Enumerated
		Bytes  responseBytes `asn1:"explicit,tag:0"`
	}
)

var (
	oidBasic           = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 1}
	oidECDSAWithSHA256 = asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}
)

// Sign returns the answer, signed by key, an ECDSA key whose certificate is cert
// and goes with it.
func (a Answer) Sign(cert *x509.Certificate, key crypto.Signer) ([]byte, error) {
	if _, ok := key.Public().(*ecdsa.PublicKey); !ok {
		return nil, errors.New("the responder's key is not an ECDSA key")
	}
	data, err := a.data(cert)
	if err != nil {
		return nil, fmt.Errorf("encode OCSP response: %w", err)
	}
	hash := sha256.Sum256(data)
	signature, err := key.Sign(rand.Reader, hash[:], crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("sign OCSP response: %w", err)
	}
	body, err := asn1.Marshal(basicResponse{
		Data: asn1.RawValue{FullBytes: data}, Algorithm: pkix.AlgorithmIdentifier{Algorithm: oidECDSAWithSHA256},
		Signature: asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)},
		Certs:     []asn1.RawValue{{FullBytes: cert.Raw}},
	})
	if err != nil {
		return nil, fmt.Errorf("encode OCSP response: %w", err)
	}
	return asn1.Marshal(response{Bytes: responseBytes{oidBasic, body}})
}

// data returns what is signed.
func (a Answer) data(cert *x509.Certificate) ([]byte, error) {
	bits, err := publicKey(cert)
	if err != nil {
		return nil, err
	}
	hash := sha1.Sum(bits) //nolint:gosec // as the standard names a responder by its key
	name, err := asn1.Marshal(hash[:])
	if err != nil {
		return nil, err
	}
	d := responseData{
		Responder: asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 2, IsCompound: true, Bytes: name},
		Produced:  a.Now.UTC().Truncate(time.Second),
	}
	for _, s := range a.Statuses {
		x := singleStatus{ID: s.ID.raw, From: d.Produced, Until: a.Until.UTC().Truncate(time.Second)}
		if x.Status, err = s.choice(); err != nil {
			return nil, err
		}
		d.Responses = append(d.Responses, x)
	}
	if a.Nonce != nil {
		value, err := asn1.Marshal(a.Nonce)
		if err != nil {
			return nil, err
		}
		d.Extensions = []pkix.Extension{{Id: oidNonce, Value: value}}
	}
	return asn1.Marshal(d)
}

// choice writes CertStatus.
func (s Status) choice() (asn1.RawValue, error) {
	v := asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: s.State}
	if s.State != Revoked {
		return v, nil
	}
	info := revokedInfo{At: s.RevokedAt.UTC().Truncate(time.Second)}
	if s.Reason != 0 { // unspecified is said by saying nothing
		why, err := asn1.Marshal(asn1.Enumerated(s.Reason))
		if err != nil {
			return v, err
		}
		info.Reason = asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 0, IsCompound: true, Bytes: why}
	}
	der, err := asn1.Marshal(info)
	if err != nil {
		return v, err
	}
	var seq asn1.RawValue
	if _, err := asn1.Unmarshal(der, &seq); err != nil {
		return v, err
	}
	v.IsCompound, v.Bytes = true, seq.Bytes
	return v, nil
}
