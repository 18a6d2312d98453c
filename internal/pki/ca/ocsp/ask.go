package ocsp

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // names an authority in requests, and protects nothing
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"
)

const (
	// MaxAnswer is how long an answer may be, in bytes.
	MaxAnswer = 64 << 10

	maxDelegates = 4 // certificates in an answer that are looked at

	// fresh is how long an answer holds that says no end: its responder means that
	// it always knows more (RFC 6960, section 2.4).
	fresh = time.Hour
	// drift is how far the clock of a responder may be ahead.
	drift = 5 * time.Minute
)

// A Word is what a responder says of a certificate, and for how long.
type Word struct {
	Status
	From, Until time.Time
}

// Ask writes a request for the status of the certificate that issuer has signed
// under that serial number.
func Ask(issuer *x509.Certificate, serial *big.Int, nonce []byte) ([]byte, error) {
	key, err := publicKey(issuer)
	if err != nil {
		return nil, err
	}
	// Responders know an authority by these hashes; many by no others.
	name, bits := sha1.Sum(issuer.RawSubject), sha1.Sum(key) //nolint:gosec // as above
	id, err := asn1.Marshal(certID{pkix.AlgorithmIdentifier{Algorithm: oidSHA1, Parameters: asn1.NullRawValue}, name[:], bits[:], serial})
	if err != nil {
		return nil, fmt.Errorf("encode OCSP request: %w", err)
	}
	value, err := asn1.Marshal(nonce)
	if err != nil {
		return nil, fmt.Errorf("encode OCSP request: %w", err)
	}
	return asn1.Marshal(request{Asked: asked{List: []single{{ID: asn1.RawValue{FullBytes: id}}}, Extensions: []pkix.Extension{{Id: oidNonce, Value: value}}}})
}

// The parts of a response, as they are read.
type (
	readStatus struct {
		ID         asn1.RawValue
		Status     asn1.RawValue
		From       time.Time        `asn1:"generalized"`
		Until      time.Time        `asn1:"generalized,explicit,optional,tag:0"`
		Extensions []pkix.Extension `asn1:"explicit,optional,tag:1"`
	}
	readData struct {
		Version    int `asn1:"explicit,optional,default:0,tag:0"`
		Responder  asn1.RawValue
		Produced   time.Time `asn1:"generalized"`
		Responses  []readStatus
		Extensions []pkix.Extension `asn1:"explicit,optional,tag:1"`
	}
	readBasic struct {
		Data      asn1.RawValue
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
		Certs     []asn1.RawValue `asn1:"explicit,optional,tag:0"`
	}
	readResponse struct {
		Status asn1.Enumerated
		Bytes  responseBytes `asn1:"explicit,optional,tag:0"`
	}
	readRevoked struct {
		At     time.Time       `asn1:"generalized"`
		Reason asn1.Enumerated `asn1:"explicit,optional,tag:0"`
	}
)

var (
	errAnswer  = errors.New("not an OCSP response that can be read")
	errSigner  = errors.New("the OCSP response is not signed by the authority or its delegated responder")
	errOther   = errors.New("the OCSP response is about another certificate, or answers another request")
	errOver    = errors.New("the OCSP response has expired, or is not valid yet")
	errRefused = errors.New("the OCSP responder gives no answer")
)

// algorithms are the signatures that are accepted.
var algorithms = map[string]x509.SignatureAlgorithm{
	"1.2.840.113549.1.1.11": x509.SHA256WithRSA, "1.2.840.113549.1.1.12": x509.SHA384WithRSA, "1.2.840.113549.1.1.13": x509.SHA512WithRSA,
	"1.2.840.10045.4.3.2": x509.ECDSAWithSHA256, "1.2.840.10045.4.3.3": x509.ECDSAWithSHA384, "1.2.840.10045.4.3.4": x509.ECDSAWithSHA512,
	"1.3.101.112": x509.PureEd25519,
}

// Read reads the answer to a request that Ask has written, and checks that it is
// about that certificate, signed for issuer, and good now. A responder may leave
// the nonce away, as those do that sign in advance; then the time alone tells that
// the answer is no old one.
func Read(answer []byte, issuer *x509.Certificate, serial *big.Int, nonce []byte, now time.Time) (Word, error) {
	var out readResponse
	var basic readBasic
	var data readData
	switch {
	case len(answer) > MaxAnswer || !whole(answer, &out):
		return Word{}, errAnswer
	case out.Status != 0:
		return Word{}, fmt.Errorf("%w (%d)", errRefused, out.Status)
	case !out.Bytes.Type.Equal(oidBasic) || !whole(out.Bytes.Body, &basic) || !whole(basic.Data.FullBytes, &data) || data.Version != 0:
		return Word{}, errAnswer
	}
	if !signedFor(issuer, basic, now) {
		return Word{}, errSigner
	}
	for _, x := range data.Extensions {
		var got []byte
		switch {
		case x.Id.Equal(oidNonce) && (!whole(x.Value, &got) || !bytes.Equal(got, nonce)):
			return Word{}, errOther
		case x.Critical && !x.Id.Equal(oidNonce):
			return Word{}, errAnswer
		}
	}
	for _, s := range data.Responses {
		id, err := readID(s.ID)
		if err != nil || id.Serial.Cmp(serial) != 0 || !id.IssuedBy(issuer) {
			continue
		}
		if slices.ContainsFunc(s.Extensions, func(x pkix.Extension) bool { return x.Critical }) {
			return Word{}, errAnswer
		}
		return s.word(id, now)
	}
	return Word{}, errOther
}

// whole reads all of der into v.
func whole(der []byte, v any) bool {
	rest, err := asn1.Unmarshal(der, v)
	return err == nil && len(rest) == 0
}

// signedFor checks that issuer has signed the answer, or somebody whom it has
// certified for that and for nothing that every device has.
func signedFor(issuer *x509.Certificate, b readBasic, now time.Time) bool {
	algorithm, ok := algorithms[b.Algorithm.Algorithm.String()]
	if !ok {
		return false
	}
	signature := b.Signature.RightAlign()
	if issuer.CheckSignature(algorithm, b.Data.FullBytes, signature) == nil {
		return true
	}
	for _, raw := range b.Certs[:min(len(b.Certs), maxDelegates)] {
		c, err := x509.ParseCertificate(raw.FullBytes)
		if err == nil && slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageOCSPSigning) && !now.Before(c.NotBefore) && now.Before(c.NotAfter) &&
			bytes.Equal(c.RawIssuer, issuer.RawSubject) && c.CheckSignatureFrom(issuer) == nil && c.CheckSignature(algorithm, b.Data.FullBytes, signature) == nil {
			return true
		}
	}
	return false
}

func (s readStatus) word(id CertID, now time.Time) (Word, error) {
	w := Word{Status: Status{ID: id, State: s.Status.Tag}, From: s.From, Until: s.Until}
	if w.Until.IsZero() {
		w.Until = w.From.Add(fresh)
	}
	if !now.Before(w.Until) || now.Add(drift).Before(w.From) {
		return Word{}, errOver
	}
	switch {
	case s.Status.Class != asn1.ClassContextSpecific || s.Status.Tag > Unknown:
		return Word{}, errAnswer
	case s.Status.Tag == Revoked:
		var r readRevoked
		if rest, err := asn1.UnmarshalWithParams(s.Status.FullBytes, &r, "tag:1"); err != nil || len(rest) > 0 {
			return Word{}, errAnswer
		}
		w.RevokedAt, w.Reason = r.At, int(r.Reason)
	}
	return w, nil
}
