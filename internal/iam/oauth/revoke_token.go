package oauth

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RevokeToken ends a token of a client (RFC 7009), and what is connected with it:
// that of an API key by itself, and of an application all that it may do in the
// person's name. a is the API key that asks; an application names itself. A token
// that is not good, or another's, is no error: there is nothing to be learnt here.
func (r *Service) RevokeToken(ctx context.Context, a iam.Actor, clientID string, token secret.String) error {
	dots := strings.Count(token.Reveal(), ".")
	switch {
	case clientID == CommandLine && dots == 0:
		return unlessGone(r.people.SignOut(ctx, token))
	case dots == 1:
		app, err := r.appOf(ctx, clientID)
		if err != nil {
			return err
		}
		var s people.Session
		err = r.core.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
			s, _, err = r.readRefresh(ctx, tx, app, token)
			return err
		})
		if err != nil {
			return unlessGone(err)
		}
		return r.revokeSession(ctx, s, a.Address)
	case dots != 2:
		return nil
	}
	who, x, err := r.accessActor(ctx, token, a.Address)
	switch {
	case err != nil:
		return unlessGone(err)
	case x.Client != clientID:
		return nil
	case who.Principal.Kind == auth.Person:
		return r.revokeSession(ctx, people.Session{ID: who.Session, Person: who.Principal.ID, Within: who.Within}, a.Address)
	case who.Principal != a.Principal:
		return errClient
	}
	return r.revokeAccess(ctx, a, x)
}

// unlessGone keeps what is no answer to whether a token is good.
func unlessGone(err error) error {
	if errors.Is(err, refusals.ErrNoSession) || errors.Is(err, errGrant) || errs.CodeOf(err) == errs.NotFound {
		return nil
	}
	return err
}

func (r *Service) revokeSession(ctx context.Context, s people.Session, address string) error {
	a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: s.Person}, Address: address}
	return unlessGone(r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: s.Within, Action: "signout", Target: s.ID}
		return e, people.EndSession(ctx, r.people, tx, s.Person, s.ID, &e)
	}))
}

// revokeAccess remembers until its end that an access token of an API key is not
// good any more.
func (r *Service) revokeAccess(ctx context.Context, a iam.Actor, x jwt.Access) error {
	org := a.Principal.Org
	return r.core.Change(iam.ForOrg(ctx, org), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "token.revoke", Target: x.ID, Affected: []auth.Principal{a.Principal}}
		if _, err := tx.ExecContext(ctx, `DELETE FROM revoked_token WHERE org = $1 AND until < $2`, org, r.core.Now().UnixMicro()); err != nil {
			return e, fmt.Errorf("forget revoked tokens: %w", err)
		}
		const q = `INSERT INTO revoked_token (org, id, until) VALUES ($1, $2, $3) ON CONFLICT (org, id) DO NOTHING`
		_, err := tx.ExecContext(ctx, q, org, x.ID, x.Expires.UnixMicro())
		return e, errs.While("revoke token", err)
	})
}

// An Introspection is what may be known of an access token that is good (RFC 7662).
type Introspection struct {
	jwt.Access
	Scope rbac.Set // of what the token is for, what its holder may do now
}

// Introspect returns what an access token says, to an API key of its organisation.
// ok is false for any that is not good, or another organisation's.
func (r *Service) Introspect(ctx context.Context, a iam.Actor, token secret.String) (in Introspection, ok bool, err error) {
	who, x, err := r.accessActor(ctx, token, a.Address)
	if err != nil {
		return in, false, unlessGone(err)
	}
	org := auth.OrgID(x.Org)
	if org != a.Principal.Org {
		return in, false, nil
	}
	h, err := r.access.Holder(ctx, who, org)
	if err != nil || !h.Member || h.Unverified {
		return in, false, unlessGone(err)
	}
	return Introspection{x, h.Rights.Set()}, true, unlessGone(r.access.UnlockedActor(ctx, who, org))
}
