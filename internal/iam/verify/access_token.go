package verify

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// KeyTokens returns an access token for an API key, for what scope says of what it
// may do now; an empty scope is all of that. It is no more than the key: what takes
// from the one takes from the other.
func (r *Service) KeyTokens(ctx context.Context, key string, token secret.String, scope rbac.Set, issuer, address string) (oauth.Tokens, error) {
	a, with, err := r.byKey(ctx, key, token, address)
	if err != nil {
		return oauth.Tokens{}, err
	}
	has := access.RightsIn(a.Parts).Set()
	if scope == 0 {
		scope = has
	}
	if more := scope &^ has; more != 0 {
		return oauth.Tokens{}, oauth.BadScope("the API key may not do " + more.String())
	}
	says := jwt.Access{Issuer: issuer, Subject: key, Client: key, Org: string(a.Principal.Org), Behind: a.UID + ":" + strconv.Itoa(with.Version)}
	end := with.Expires
	if !a.Until.IsZero() && (end.IsZero() || a.Until.Before(end)) {
		end = a.Until
	}
	return oauth.Sign(ctx, r.oauth, says, scope, end)
}

// admitAccess lets a client in with an access token of ours.
func (r *Service) admitAccess(ctx context.Context, s *jwt.Signing, cl records.Claim, token string) (*auth.Grant, error) {
	x, reason := s.Check(token, r.core.Clock())
	if reason == nil && auth.OrgID(x.Org) != cl.Principal.Org {
		reason = refusals.ErrSubject
	}
	if cl.Principal.Kind == auth.Person {
		if reason != nil {
			return nil, fmt.Errorf("%w: %w", refusals.ErrToken, reason)
		}
		ref := auth.Ref{Principal: cl.Principal, Client: cl.Client, Address: cl.Address, Expires: x.Expires}
		return r.personGrant(ctx, ref, func(tx *store.Tx) (people.Session, records.Person, error) {
			return oauth.BehindSession(ctx, r.oauth, tx, x)
		})
	}
	if reason == nil && x.Subject != cl.Principal.ID {
		reason = refusals.ErrSubject
	}
	if reason == nil {
		reason = oauth.NotRevoked(ctx, r.oauth, cl.Principal.Org, x.ID)
	}
	// Whatever is wrong with the token, the account is looked for.
	g, err := r.admit(ctx, cl, proof{accept: func(a *access.Account) (access.Accepted, bool) {
		with, ok := a.Behind(x.Behind)
		if with.Expires.IsZero() || x.Expires.Before(with.Expires) {
			with.Expires = x.Expires
		}
		_, version, _ := strings.Cut(x.Behind, ":")
		return access.Accepted{Credential: oauth.AccessRef{ID: x.ID, Version: version, Scope: rbac.Stored(x.Scope)}.String(), Expires: with.Expires}, ok && reason == nil
	}})
	if reason != nil {
		return nil, fmt.Errorf("%w: %w", refusals.ErrToken, reason)
	}
	return g, err
}
