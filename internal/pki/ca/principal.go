package ca

import (
	"crypto/x509"
	"encoding/asn1"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Certificates made before organisations had authorities of their own name the
// organisation as urn:keepmq:org:{org}, and the client as an e-mail address, too.
// No name constraint can hold those: one has no host, the other no domain.
const formerURI = "urn:keepmq:org:"

// names are how a client certificate names a principal.
type names struct {
	common string   // "d:type:id" or "g:type:id"
	uri    *url.URL // keepmq://{host of the organisation}/d/type/id
}

// orgDomain is where the hosts of organisations are in certificates. It is a
// domain that nobody can have.
const orgDomain = ".keepmq.internal"

// hostOf returns the host that stands for an organisation in certificates. Its
// authority is bound to it.
func hostOf(org auth.OrgID) string { return string(org) + orgDomain }

func namesOf(p auth.Principal) (names, error) {
	if _, err := auth.ParseOrgID(string(p.Org)); err != nil {
		return names{}, err
	}
	typ, id := p.TypeAndID()
	if err := auth.CheckName("device type", typ); err != nil {
		return names{}, err
	}
	if err := auth.CheckDeviceID("device id", id); err != nil {
		return names{}, err
	}
	letter := ""
	switch p.Kind {
	case auth.Device:
		letter = "d"
	case auth.Gateway:
		letter = "g"
	default:
		return names{}, errs.E(errs.Invalid, "certificates are for devices and gateways, not for a %s", p.Kind)
	}
	path := "/" + letter + "/" + typ + "/" + id
	return names{
		common: letter + ":" + p.ID,
		// No colon after the host: OpenSSL would take what is before it for the host.
		uri: &url.URL{Scheme: "keepmq", Host: hostOf(p.Org), Path: path, RawPath: strings.ReplaceAll(path, ":", "%3A")},
	}, nil
}

// PrincipalOf returns whose client certificate cert is. TLS must have verified
// it before. It is strict: the certificate must name its principal exactly as
// Issue does, in every place, and nothing else.
func PrincipalOf(cert *x509.Certificate) (auth.Principal, error) {
	p, ok := principalOf(cert)
	if !ok {
		return auth.Principal{}, errs.E(errs.Unauthenticated, "not a client certificate of a device")
	}
	return p, nil
}

func principalOf(cert *x509.Certificate) (auth.Principal, bool) {
	none := auth.Principal{}
	if cert == nil || cert.IsCA || !cert.BasicConstraintsValid || cert.KeyUsage != x509.KeyUsageDigitalSignature ||
		len(cert.ExtKeyUsage) != 1 || cert.ExtKeyUsage[0] != x509.ExtKeyUsageClientAuth || len(cert.UnknownExtKeyUsage) > 0 {
		return none, false
	}
	if len(cert.URIs) != 1 || len(cert.DNSNames) > 0 || len(cert.IPAddresses) > 0 {
		return none, false
	}
	uri := cert.URIs[0].String()
	org, former := strings.CutPrefix(uri, formerURI)
	if !former {
		org = strings.TrimSuffix(cert.URIs[0].Host, orgDomain)
	}
	commonName := asn1.ObjectIdentifier{2, 5, 4, 3}
	if len(cert.Subject.Names) != 1 || !slices.Equal(cert.Subject.Names[0].Type, commonName) {
		return none, false
	}
	p := auth.Principal{Org: auth.OrgID(org)}
	var letter string
	letter, p.ID, _ = strings.Cut(cert.Subject.CommonName, ":")
	switch letter {
	case "d":
		p.Kind = auth.Device
	case "g":
		p.Kind = auth.Gateway
	}
	// It is right if the principal has just these names.
	n, err := namesOf(p)
	if err != nil || n.common != cert.Subject.CommonName {
		return none, false
	}
	if former {
		return p, slices.Equal(cert.EmailAddresses, []string{n.common})
	}
	return p, uri == n.uri.String() && len(cert.EmailAddresses) == 0
}
