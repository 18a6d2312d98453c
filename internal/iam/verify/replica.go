package verify

import (
	"context"
	"crypto/x509"
	"fmt"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

var errNeedsLeader = errs.E(errs.Unavailable, "only the leader checks this kind of login")

// VerifyOnReplica is the part of Verify that a read-only replica can run: it admits a device, gateway, API key or
// MQTT user by its stored token or password, its certificate, or both. It logs and counts nothing. The first
// use of a certificate fails, because that must be stored. Unlike Verify, it checks the certificate's chain too.
//
// A grant is the one that Verify would return. An error is not a refusal: the caller must then ask Verify
// on the leader, which decides and keeps the records. The error is auth.ErrPasswordTried if a password was compared.
func (r *Service) VerifyOnReplica(ctx context.Context, c auth.Credentials) (*auth.Grant, error) {
	cl, err := r.readReplicaClaim(ctx, c)
	if err != nil {
		return nil, err
	}
	var tried, rehash bool
	accept := func(a *access.Account) (access.Accepted, bool) {
		if needsRehash(a) {
			rehash = true
			return access.Accepted{}, false
		}
		tried = true
		return credentials.ByToken(r.credentials, a, cl.Token)
	}
	g, err := r.admitOrFallBack(ctx, cl, proof{accept: accept, onReplica: true})
	if rehash {
		return nil, errNeedsLeader // the leader must see the token to store a new hash
	}
	if err != nil && tried {
		return nil, fmt.Errorf("%w: %w", auth.ErrPasswordTried, err)
	}
	return g, err
}

// readReplicaClaim identifies a client. It fails for the kinds of login that only the leader can check.
func (r *Service) readReplicaClaim(ctx context.Context, c auth.Credentials) (cl records.Claim, err error) {
	if password := c.Password.Reveal(); jwt.Peek(password) != nil || strings.HasPrefix(password, passPrefix) {
		return cl, errNeedsLeader
	}
	if c.Certificate != nil {
		if err := r.VerifyChain(ctx, append([]*x509.Certificate{c.Certificate}, c.Intermediates...)); err != nil {
			return cl, err
		}
	}
	c.Username = r.withoutSDKVersion(ctx, c)
	cl, err = r.readPasswordClaim(ctx, c)
	if err != nil {
		return cl, err
	}
	if kind := cl.Principal.Kind; kind == auth.Person || kind == auth.Anonymous || cl.Enrols || hasOutsideStatus(cl) {
		return cl, errNeedsLeader
	}
	service, err := r.loginServiceFor(ctx, cl)
	if err != nil {
		return cl, err
	}
	if service != nil {
		return cl, errNeedsLeader
	}
	return r.identify(ctx, cl)
}

// hasOutsideStatus reports whether an organisation's CA publishes the status of the claim's certificate. The leader
// must see such a certificate, or it would not know which revocation list or OCSP responder to follow.
func hasOutsideStatus(cl records.Claim) bool {
	return cl.SignedBy != "" && len(cl.Cert.CRLDistributionPoints)+len(cl.Cert.OCSPServer) > 0
}

func needsRehash(a *access.Account) bool {
	for _, t := range a.Tokens() {
		if tokens.NeedsRehash(t.Hash, t.Scram) {
			return true
		}
	}
	return false
}

// NoteUse records the last use of a credential that VerifyOnReplica has accepted.
func (r *Service) NoteUse(ref auth.Ref) {
	first, _, _ := strings.Cut(ref.Credential, ",")
	version, err := strconv.Atoi(strings.TrimPrefix(first, "token:"))
	if err != nil {
		version = 0 // a certificate alone
	}
	r.uses.Note(&access.Account{Principal: ref.Principal, UID: ref.UID}, version, r.core.Now(), iam.AddressText(ref.Address))
}
