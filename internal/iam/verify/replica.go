package verify

import (
	"context"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

var errNeedsLeader = errs.E(errs.Unavailable, "only the leader checks this kind of login")

// VerifyStoredToken is the part of Verify that a read-only replica can run: it admits a device, gateway,
// API key or MQTT user by its stored token or password alone. It writes, logs and counts nothing.
//
// A grant is the one that Verify would return. An error is not a refusal: the caller must then ask Verify
// on the leader, which decides and keeps the records.
func (r *Service) VerifyStoredToken(ctx context.Context, c auth.Credentials) (*auth.Grant, error) {
	if !c.HasPassword || c.Certificate != nil || jwt.Peek(c.Password.Reveal()) != nil {
		return nil, errNeedsLeader
	}
	c.Username = r.withoutSDKVersion(ctx, c)
	cl, err := r.readPasswordClaim(ctx, c)
	if err != nil {
		return nil, err
	}
	service, err := r.loginServiceFor(ctx, cl)
	if err != nil {
		return nil, err
	}
	if service != nil || cl.Enrols {
		return nil, errNeedsLeader
	}
	cl, err = r.identify(ctx, cl)
	if err != nil {
		return nil, err
	}
	var with access.Accepted
	a, err := r.access.Account(ctx, cl.Principal, func(a *access.Account) (ok bool) {
		if needsRehash(a) {
			return false // the leader must see the token to store a new hash
		}
		with, ok = credentials.ByToken(r.credentials, a, cl.Token)
		return ok
	})
	if err != nil {
		return nil, err
	}
	ref := auth.Ref{Principal: cl.Principal, Client: cl.Client, Credential: with.Credential, Expires: with.Expires, Address: cl.Address}
	return r.grant(ctx, a, ref)
}

func needsRehash(a *access.Account) bool {
	for _, t := range a.Tokens() {
		if tokens.NeedsRehash(t.Hash, t.Scram) {
			return true
		}
	}
	return false
}

// NoteTokenUse records the last use of a token that VerifyStoredToken has accepted on a replica.
func (r *Service) NoteTokenUse(ref auth.Ref) {
	version, err := strconv.Atoi(strings.TrimPrefix(ref.Credential, "token:"))
	if err != nil {
		return // a later release may accept other credentials there
	}
	r.uses.Note(&access.Account{Principal: ref.Principal, UID: ref.UID}, version, r.core.Now(), iam.AddressText(ref.Address))
}
