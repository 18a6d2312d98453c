package records

import (
	"crypto/x509"
	"net/netip"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Claim is who a client says it is, and what it presents as proof. It is well
// formed, and not checked.
type Claim struct {
	Principal auth.Principal // of a person: without an id
	Client    string
	HasToken  bool
	Token     secret.String
	Enrols    bool              // the token is an enrolment token
	Cert      *x509.Certificate // nil: none
	Address   netip.Addr        // where it comes from

	// TokenOptional says that Cert alone decides. Token counts if it is the device's, and is otherwise ignored.
	TokenOptional bool

	// Name is the user name without its prefix, or the name in a certificate. It stands for
	// an MQTT user or else a device; until that is looked up, Principal is the user.
	Name string
	// Expected is the device that a Watson client id names beside such a certificate.
	Expected auth.Principal

	// Registered is the device for which Cert is registered by its fingerprint, if any.
	Registered auth.Principal

	SignedBy      string              // the id of the organisation's authority that Cert comes from, if any
	Intermediates []*x509.Certificate // between Cert and that authority, verified, Cert's issuer first
}
