package refusals

import (
	"errors"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// ErrNobody says that there is no such account.
var ErrNobody = errors.New("no client has this name")

// ErrWrong says that an account is not accepted with what was presented.
var ErrWrong = errors.New("wrong token")

// ErrLoginService says that an organisation's login service gave no verdict. That is no fault of the server.
var ErrLoginService = errors.New("the login could not be checked")

// ErrVoucher says that an enrolment token does not let its bearer connect.
var ErrVoucher = errors.New("the enrolment token is not valid")

// Why a token is refused, beside what jwt says. These go to the log only.
var (
	ErrToken    = errors.New("the token is not accepted")
	ErrNoIssuer = errors.New("its issuer is not registered here")
	ErrSubject  = errors.New("it belongs to another client")
)

// Why a claim is refused. These go to the log only.
var (
	ErrClientID    = errors.New("the client id and the user name do not go together")
	ErrNoProof     = errors.New("neither a password nor a certificate was presented")
	ErrUnknownCert = errors.New("the certificate is from an unknown authority, and there is no password; add its CA, or run keepmq cert register")
	ErrServerName  = errors.New("the server name belongs to another organisation")
	ErrOtherName   = errors.New("the certificate belongs to another client")
	ErrPassword    = errors.New("a password is required")
	ErrStrayCert   = errors.New("a certificate does not go with this user name")
	ErrNoClientKey = errors.New("the user name has an unknown format")
	ErrNoOrg       = errors.New("the user name has no ORG/ prefix, and the server has no default organisation")
)

// Why a name leads to nobody. These go to the organisation only.
var (
	ErrAmbiguous = errors.New("several devices have this ID; use TYPE:ID as the name")
	ErrNoName    = errors.New("the certificate has no usable name where its authority's identity setting expects one")
)

// NoSuchOrg begins the reason that an administrator sees for a client of an organisation that has never existed.
const NoSuchOrg = "this server has no organisation"

// ErrNotAnonymous is why somebody without a name is not let in.
var ErrNotAnonymous = errors.New("anonymous clients are not allowed")

// ErrNetwork refuses where a client comes from.
var ErrNetwork = errs.E(errs.Denied, "the organisation's network rules do not allow connections from this address")

// ErrPolicy is the cause within every refusal by a policy.
var ErrPolicy = errors.New("the connection policy asks for more")

// ClassOf returns the class of the reason why somebody is not let in.
func ClassOf(reason error) RefusalClass {
	is := func(targets ...error) bool {
		for _, t := range targets {
			if errors.Is(reason, t) {
				return true
			}
		}
		return false
	}
	switch {
	case is(ErrDisabled):
		return RefusedDisabled
	case is(ErrCertificateBad, ErrOtherName):
		return RefusedCertificate
	case is(ErrNotMember, ErrNoRights):
		return RefusedRights
	case is(ErrNetwork):
		return RefusedNetwork
	case is(ErrPolicy):
		return RefusedPolicy
	case is(Reasons...):
		return RefusedCredential
	case errs.CodeOf(reason) == errs.Denied:
		return RefusedRule
	}
	return RefusedUnchecked
}

// ErrNoSCRAM is why a good token does not help.
var ErrNoSCRAM = errors.New("it has no SCRAM keys: a device's token, as one from an import with --no-scram, must be replaced " +
	"with keepmq device rotate; an MQTT user's imported password must be used once without SCRAM")

// ErrNoSession says that a session is unknown, over, or its person disabled.
var ErrNoSession = errs.E(errs.Unauthenticated, "not signed in, or the session has ended; sign in again")

// ErrRefused is the answer to every credential that is not good. It does not
// tell why: whoever guesses learns nothing.
var ErrRefused = errs.E(errs.Unauthenticated, "the client id, user name, password or certificate is not accepted")

// Why somebody well-formed is refused. These go to the log only.
var (
	ErrDisabled          = errors.New("it or its organisation is disabled")
	ErrEnded             = errors.New("the credential has expired")
	ErrCertificateBad    = auth.ErrCertificate
	ErrNotMember         = errors.New("the person may not act in this organisation")
	ErrNoRights          = errors.New("it has no rights, or whoever made it has none")
	ErrCredentialChanged = errors.New("the credential is no longer valid")
)

// Reasons are the reasons that are answers. Any other error is a check that
// could not be made.
var Reasons = []error{ErrNobody, ErrWrong, ErrDisabled, ErrEnded, ErrCertificateBad, ErrNotMember, ErrNoRights,
	ErrCredentialChanged, ErrNotAnonymous, ErrOtherName, ErrNoSession, ErrRefused, ErrNoSCRAM, ErrToken, ErrVoucher, ErrAmbiguous}

// Nobody says so where something was not found.
func Nobody(err error) error {
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		return ErrNobody
	}
	return err
}
