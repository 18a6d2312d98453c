package ca

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

var (
	oidCertificatePoints = asn1.ObjectIdentifier{2, 5, 29, 31} // cRLDistributionPoints
	oidIssuingPoint      = asn1.ObjectIdentifier{2, 5, 29, 28} // issuingDistributionPoint
	oidDeltaIndicator    = asn1.ObjectIdentifier{2, 5, 29, 27} // deltaCRLIndicator
)

// uriTag marks a GeneralName as a URI.
const uriTag = 6

// A DistributionPoint holds the names that a certificate gives one revocation list,
// such as its HTTP and its LDAP address (RFC 5280, 4.2.1.13).
type DistributionPoint struct{ names []asn1.RawValue }

// PointOf returns the distribution point that ListOf takes its URL from.
func PointOf(cert *x509.Certificate) DistributionPoint {
	fetched := asn1.RawValue{Tag: uriTag, Bytes: []byte(ListOf(cert))}
	for _, x := range cert.Extensions {
		if !x.Id.Equal(oidCertificatePoints) {
			continue
		}
		var points []struct {
			Name asn1.RawValue `asn1:"optional,tag:0"`
		}
		if _, err := asn1.Unmarshal(x.Value, &points); err != nil {
			break
		}
		for _, p := range points {
			if point := (DistributionPoint{fullNames(p.Name.Bytes)}); point.has(fetched) {
				return point
			}
		}
	}
	return DistributionPoint{}
}

// fullNames decodes a DistributionPointName. A relative or malformed one has no
// names, and so matches nothing.
func fullNames(der []byte) (names []asn1.RawValue) {
	if rest, err := asn1.UnmarshalWithParams(der, &names, "tag:0"); err != nil || len(rest) > 0 {
		return nil
	}
	return names
}

func (p DistributionPoint) has(name asn1.RawValue) bool {
	return slices.ContainsFunc(p.names, func(n asn1.RawValue) bool {
		if n.Tag == uriTag && name.Tag == uriTag {
			return foldURI(string(n.Bytes)) == foldURI(string(name.Bytes))
		}
		return bytes.Equal(n.FullBytes, name.FullBytes)
	})
}

// foldURI puts scheme and host in lower case (RFC 5280, 7.4).
func foldURI(s string) string {
	u, err := url.Parse(s)
	if err != nil {
		return s
	}
	u.Host = strings.ToLower(u.Host)
	return u.String()
}

// checkScope checks that a list holds every revoked client certificate that names p.
// Lists travel over plain HTTP, so without this check one partition could be passed
// off as another.
func (p DistributionPoint) checkScope(list *x509.RevocationList) error {
	for _, x := range list.Extensions {
		switch {
		case x.Id.Equal(oidIssuingPoint):
			if err := p.checkIssuingPoint(x.Value); err != nil {
				return err
			}
		case x.Id.Equal(oidDeltaIndicator):
			return errs.E(errs.Invalid, "the revocation list is a delta list; publish the base list at this address")
		case x.Critical:
			return errs.E(errs.Invalid, "the revocation list has the unsupported critical extension %.60s", x.Id)
		}
	}
	return nil
}

// checkIssuingPoint checks an IssuingDistributionPoint (RFC 5280, 5.2.5 and 6.3.3).
func (p DistributionPoint) checkIssuingPoint(der []byte) error {
	const name, onlyUsers, onlyAuthorities, onlySomeReasons, indirect, onlyAttributes = 0, 1, 2, 3, 4, 5
	malformed := errs.E(errs.Invalid, "the issuing distribution point of the revocation list is malformed")
	var fields []asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &fields); err != nil || len(rest) > 0 {
		return malformed
	}
	for _, f := range fields {
		switch {
		case f.Class != asn1.ClassContextSpecific || f.Tag > onlyAttributes:
			return malformed
		case f.Tag == name:
			if !slices.ContainsFunc(fullNames(f.Bytes), p.has) {
				return errs.E(errs.Invalid, "the revocation list is for another distribution point than the certificate names")
			}
		case f.Tag == onlySomeReasons:
			return errs.E(errs.Invalid, "the revocation list covers only some revocation reasons; it must cover all")
		case f.Tag == onlyUsers, bytes.Equal(f.Bytes, []byte{0}): // or any flag that is false
		case f.Tag == indirect:
			return errs.E(errs.Invalid, "the revocation list is indirect; the authority must publish its own")
		case f.Tag == onlyAuthorities, f.Tag == onlyAttributes:
			return errs.E(errs.Invalid, "the revocation list does not cover client certificates")
		}
	}
	return nil
}
