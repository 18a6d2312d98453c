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
}
