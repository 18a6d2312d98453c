package ca

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Fingerprint returns the SHA-256 of a certificate in hexadecimal. AWS IoT calls it the certificate's ID.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:])
}

// ParseFingerprint returns a fingerprint as Fingerprint writes it. It also accepts upper case, colons and an AWS ARN.
func ParseFingerprint(text string) (string, error) {
	if _, id, isARN := strings.Cut(text, ":cert/"); isARN {
		text = id
	}
	sum, err := hex.DecodeString(strings.ReplaceAll(strings.TrimSpace(text), ":", ""))
	if err != nil || len(sum) != sha256.Size {
		return "", errs.E(errs.Invalid, "fingerprint must be the certificate's SHA-256 in 64 hexadecimal digits, as keepmq cert show FILE prints it")
	}
	return hex.EncodeToString(sum), nil
}

// HasOurForm reports whether a certificate names its device as KeepMQ's certificates do. Such a name is trusted once TLS
// has accepted the certificate, so a certificate of this form must never be accepted for a registered fingerprint.
func HasOurForm(cert *x509.Certificate) bool {
	_, ok := principalOf(cert)
	return ok
}

// CheckRegistered checks a certificate that is trusted for its fingerprint. Its signature and its extensions do
// not count: "openssl req -x509" marks every self-signed certificate as a CA.
func CheckRegistered(cert *x509.Certificate, now time.Time) error {
	if HasOurForm(cert) {
		return errs.E(errs.Invalid, "a certificate that KeepMQ issued cannot be registered; enrol the device instead")
	}
	if !inTime(cert, now) {
		return errs.E(errs.Invalid, "the certificate is valid only from %s to %s; give the device a new one",
			cert.NotBefore.Format(time.RFC3339), cert.NotAfter.Format(time.RFC3339))
	}
	if cert.SerialNumber.BitLen() > 256 || len(cert.AuthorityKeyId) > 64 { // both are stored
		return errs.E(errs.Invalid, "a certificate's serial number may have 32 bytes, and its authority's key identifier 64; give the device a new one")
	}
	return checkKey(cert.PublicKey)
}
