package records

import (
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An OutsideProof is how a certificate of an organisation's own authority stands in
// the Credential of an auth.Ref.
type OutsideProof struct {
	Serial   string
	KeyID    string // of the authority
	Key      string // the client's, as KeyOf names it
	By       string // the authority
	List     string // its revocation list, if the certificate names one; or byResponder
	Identity string // the authority's ca.Identity when the certificate was shown; empty: Watson's
	Via      string // the serial of the intermediate that the authority signed; empty: it signed the certificate
}

func (p OutsideProof) String() string {
	fields := []string{"outside", p.Serial, p.KeyID, p.Key, p.By, p.List}
	if p.Identity != "" && p.Identity != "watson" {
		fields = append(fields, p.Identity, p.Via)
	}
	return strings.Join(fields, ":")
}

// ParseOutside reads what OutsideProof.String wrote.
func ParseOutside(proof string) (OutsideProof, bool) {
	f := strings.Split(proof, ":")
	if f[0] != "outside" || len(f) != 6 && len(f) != 8 {
		return OutsideProof{}, false
	}
	p := OutsideProof{Serial: f[1], KeyID: f[2], Key: f[3], By: f[4], List: f[5]}
	if len(f) == 8 {
		p.Identity, p.Via = f[6], f[7]
	}
	return p, true
}

// HasOutsideStatus reports whether a client's certificate is subject to a revocation list or an OCSP responder.
// Only the process that let the client in knows that it must follow those.
func HasOutsideStatus(ref auth.Ref) bool {
	for proof := range strings.SplitSeq(ref.Credential, ",") {
		if !strings.HasPrefix(proof, "outside:") {
			continue
		}
		if p, ok := ParseOutside(proof); !ok || p.List != "" {
			return true
		}
	}
	return false
}

// NamesHolder reports whether the certificate says who the client is. If not, a whole fleet may share it.
func (p OutsideProof) NamesHolder() bool { return p.Identity != "none" }

// ByFingerprint is the Identity of a certificate that is registered without its CA. By is then its fingerprint.
const ByFingerprint = "fingerprint"

// RegistrationRevoked is the SQL condition that the row g of registered_certificate is revoked.
const RegistrationRevoked = `(EXISTS (SELECT 1 FROM outside_revocation r WHERE r.org = g.org AND r.serial = '' AND r.key_hash = g.fingerprint)
	OR EXISTS (SELECT 1 FROM outside_revocation r WHERE r.org = g.org AND r.serial = g.serial AND r.key_hash = g.key_hash))`
