package oauth

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CodeLife is how long an application has to take what was approved.
const CodeLife = time.Minute

// An AuthorizationRequest is what an application asks a person for (RFC 6749
// §4.1.1, RFC 7636 §4.3).
type AuthorizationRequest struct {
	Type, ClientID, Redirect, Scope, Challenge, Method string
}

// An Authorization is a request that a person may approve.
type Authorization struct {
	App       SignInApp
	Redirect  string
	Scope     rbac.Set
	challenge string
}

// ReadAuthorization checks a request. If Redirect is set, a refusal is for the
// application, and the browser may be sent there with it; else it is for the person.
func (r *Service) ReadAuthorization(ctx context.Context, q AuthorizationRequest) (x Authorization, err error) {
	if x.App, err = r.appOf(ctx, q.ClientID); err != nil {
		return x, err
	}
	if !x.App.mayRedirect(q.Redirect) {
		return x, errs.E(errs.Invalid, "the application's redirect address is not registered for it")
	}
	x.Redirect, x.challenge = q.Redirect, q.Challenge
	switch sum, err := base64.RawURLEncoding.DecodeString(q.Challenge); {
	case q.Type != "code":
		return x, errs.Wrap(errs.Invalid, oauthCode("unsupported_response_type"), "response_type must be code")
	case q.Method != "S256", err != nil, len(sum) != sha256.Size:
		return x, badRequest("code_challenge is required, and code_challenge_method must be S256")
	}
	most := rbac.Stored(strings.Join(x.App.Permissions, " "))
	if x.Scope, err = ReadScope(q.Scope); err != nil {
		return x, err
	}
	if x.Scope == 0 {
		x.Scope = most
	}
	if more := x.Scope &^ most; more != 0 {
		return x, BadScope("the application is not registered for " + more.String())
	}
	return x, nil
}

// Approve returns the code with which an application takes what a, a person, let it
// do in their name.
func (r *Service) Approve(ctx context.Context, a iam.Actor, x Authorization) (secret.String, error) {
	if !a.Self() {
		return secret.String{}, errs.E(errs.Denied, "only a person can approve this")
	}
	h, err := r.access.Holder(ctx, a, x.App.Org)
	if err == nil && !h.Member {
		err = iam.NoOrg(x.App.Org)
	}
	if err == nil && h.Unverified {
		err = access.ErrUnverified
	}
	if err != nil {
		return secret.String{}, err
	}
	code, now := tokens.NewToken(), r.core.Now()
	if !r.waiting.add(&request{ends: now.Add(CodeLife), address: a.Principal.ID, by: a, app: x}, now, "code "+code.Reveal()) {
		return secret.String{}, errs.E(errs.Exhausted, "too many application sign-ins are in progress; try again in a minute")
	}
	return code, nil
}

// A Redemption is what an application presents to take what was approved.
type Redemption struct {
	ClientID, Redirect string
	Code, Verifier     secret.String
}

// Redeem takes what a person has approved. A code is good once: whoever comes with
// it again ends what was made of it, for one of the two has stolen it.
func (r *Service) Redeem(ctx context.Context, in Redemption, issuer, address, agent string) (Tokens, error) {
	app, err := r.appOf(ctx, in.ClientID)
	if err != nil {
		return Tokens{}, err
	}
	var q request
	again := false
	err = errGrant
	sum := sha256.Sum256([]byte(in.Verifier.Reveal()))
	r.waiting.with("code "+in.Code.Reveal(), r.core.Now(), func(x *request) {
		switch {
		case x == nil, x.app.App.ClientID() != app.ClientID(), in.Redirect != "" && in.Redirect != x.app.Redirect:
		case !same(base64.RawURLEncoding.EncodeToString(sum[:]), x.app.challenge):
		case x.taken:
			x.again, again, q = true, true, *x
		default:
			x.taken, err = true, nil
			q = *x
		}
	})
	if again && q.session != "" {
		r.endFamily(ctx, people.Session{ID: q.session, Person: q.by.Principal.ID, App: app.ID, Within: app.Org}, address, "its code was used again")
	}
	if err != nil {
		return Tokens{}, err
	}
	family, turn := tokens.NewToken(), tokens.NewToken()
	s, err := r.delegate(ctx, q.by, delegated{purpose: people.ForApp, token: family, turn: turn, app: app, scope: q.app.Scope}, address, agent)
	if err != nil {
		return Tokens{}, err
	}
	r.waiting.with("code "+in.Code.Reveal(), r.core.Now(), func(x *request) {
		if x != nil {
			x.session, again = s.ID, x.again
		}
	})
	if again {
		r.endFamily(ctx, s, address, "its code was used again")
		return Tokens{}, errGrant
	}
	return r.appTokens(ctx, s, family, turn, issuer)
}

// appTokens returns the tokens of an application's session.
func (r *Service) appTokens(ctx context.Context, s people.Session, family, turn secret.String, issuer string) (Tokens, error) {
	client := SignInApp{Org: s.Within, ID: s.App}.ClientID()
	t, err := Sign(ctx, r, jwt.Access{Issuer: issuer, Subject: s.Person, Client: client, Org: string(s.Within), Behind: s.ID}, s.Scope, s.Expires)
	t.Refresh = secret.New(family.Reveal() + "." + turn.Reveal())
	return t, err
}

// A delegated is a session that somebody has approved in another.
type delegated struct {
	purpose     string
	token, turn secret.String
	app         SignInApp // of ForApp
	scope       rbac.Set  // of ForApp
}

// delegate makes a session out of that of by, which must still be there.
func (r *Service) delegate(ctx context.Context, by iam.Actor, d delegated, address, agent string) (people.Session, error) {
	var s people.Session
	a := iam.Actor{Principal: by.Principal, Address: address}
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		const from = `SELECT ` + people.SessionColumns + ` FROM person_session WHERE id = $1 AND person = $2`
		old, err := iam.One[people.Session](tx.QueryRowContext(ctx, from, by.Session, by.Principal.ID), errGrant)
		var p records.Person
		if err == nil {
			p, err = people.SessionPerson(ctx, r.people, tx, old)
		}
		if errors.Is(err, refusals.ErrNoSession) {
			err = errGrant
		}
		if err == nil {
			err = r.access.UnlockedActor(ctx, a, d.app.Org)
		}
		if err != nil {
			return iam.Effect{}, err
		}
		if err := people.NoteDevice(ctx, r.people, tx, p, a, agent); err != nil {
			return iam.Effect{}, err
		}
		holder := iam.Actor{Principal: a.Principal, Address: address, Verified: old.Verified, Provider: old.Provider, Within: old.Within}
		if d.purpose == people.ForApp {
			holder.Within = d.app.Org
		}
		n := people.NewSession{Purpose: d.purpose, Token: d.token, UserAgent: agent, By: "approval in the console", RecordedIn: d.app.Org}
		id, err := people.InsertSession(ctx, r.people, tx, holder, n)
		if err != nil {
			return iam.Effect{}, err
		}
		if d.purpose == people.ForApp {
			// Its token is for nothing but to get others.
			const q = `UPDATE person_session SET token_hash = $2, turn = $3, app = $4, scope = $5 WHERE id = $1`
			if _, err := tx.ExecContext(ctx, q, id, tokens.FindHash(r.core.Ring, "refresh", d.token), tokens.FindHash(r.core.Ring, "turn", d.turn), d.app.ID, d.scope.String()); err != nil {
				return iam.Effect{}, fmt.Errorf("note application: %w", err)
			}
		}
		e := iam.Effect{Org: d.app.Org, Action: "signin", Target: p.ID, Detail: map[string]any{"purpose": d.purpose, "session": id, "approved_in": old.ID}}
		if d.purpose == people.ForApp {
			e.Detail["application"], e.Detail["scope"] = d.app.ID, d.scope.String()
		}
		s, err = iam.One[people.Session](tx.QueryRowContext(ctx, from, id, p.ID), errGrant)
		return e, err
	})
	return s, err
}

// readRefresh returns the session of a refresh token of an application, and whether
// the token is its newest.
func (r *Service) readRefresh(ctx context.Context, tx *store.Tx, app SignInApp, token secret.String) (s people.Session, newest bool, err error) {
	family, turn, _ := strings.Cut(token.Reveal(), ".")
	const q = `SELECT ` + people.SessionColumns + ` FROM person_session WHERE token_hash = $1 AND within = $2 AND app = $3`
	hash := tokens.FindHash(r.core.Ring, "refresh", secret.New(family))
	if s, err = iam.One[people.Session](tx.QueryRowContext(ctx, q, hash, app.Org, app.ID), errGrant); err != nil {
		return s, false, err
	}
	is, err := store.Value[[]byte](ctx, tx, `SELECT turn FROM person_session WHERE id = $1`, s.ID)
	return s, same(string(is), string(tokens.FindHash(r.core.Ring, "turn", secret.New(turn)))), errs.While("read refresh token", err)
}

// Refresh exchanges a refresh token for another and an access token. One that was
// exchanged before is in two hands: then all that came of it ends.
func (r *Service) Refresh(ctx context.Context, clientID string, token secret.String, scope rbac.Set, issuer, address string) (Tokens, error) {
	app, err := r.appOf(ctx, clientID)
	if err != nil {
		return Tokens{}, err
	}
	family, _, _ := strings.Cut(token.Reveal(), ".")
	turn := tokens.NewToken()
	var s people.Session
	newest := false
	err = r.core.DB.Update(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		if s, newest, err = r.readRefresh(ctx, tx, app, token); err != nil || !newest {
			return err
		}
		switch _, err := people.SessionPerson(ctx, r.people, tx, s); {
		case errors.Is(err, refusals.ErrNoSession):
			return errGrant
		case err != nil:
			return err
		case scope != 0 && scope != s.Scope:
			return BadScope("the scope cannot change after approval")
		}
		s.Expires = r.core.Now().Add(people.AccessLife)
		const q = `UPDATE person_session SET turn = $2, expires_at = $3, used_at = $4, used_from = $5 WHERE id = $1`
		_, err = tx.ExecContext(ctx, q, s.ID, tokens.FindHash(r.core.Ring, "turn", turn), s.Expires.UnixMicro(), r.core.Now().UnixMicro(), iam.Clip(address))
		return errs.While("turn refresh token", err)
	})
	if err == nil && !newest {
		r.endFamily(ctx, s, address, "its refresh token was used again")
		err = errGrant
	}
	if err == nil {
		err = r.access.UnlockedActor(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: s.Person}, Address: address}, app.Org)
	}
	if err != nil {
		return Tokens{}, iam.Outage.Wrap(err)
	}
	return r.appTokens(ctx, s, secret.New(family), turn, issuer)
}

// endFamily ends a session of an application for a reason that its person is to find
// on the record. It stays refused if that fails: its tokens are.
func (r *Service) endFamily(ctx context.Context, s people.Session, address, why string) {
	a := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "sign-in"}, Address: address}
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: s.Within, Action: "session.revoke", Target: s.ID, Detail: map[string]any{"person": s.Person, "application": s.App, "why": why}}
		return e, people.EndSession(ctx, r.people, tx, s.Person, s.ID, &e)
	})
	if err != nil && errs.CodeOf(err) != errs.NotFound {
		r.core.Log.ErrorContext(ctx, "cannot end a session whose token was reused", "session", s.ID, "err", err)
	}
}
