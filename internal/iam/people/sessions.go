package people

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Session is where a person is signed in.
type Session struct {
	ID        string
	Person    string
	Purpose   string // ForConsole, ForCLI or ForApp
	Created   time.Time
	Expires   time.Time
	Address   string // where it was signed in from
	UserAgent string
	Verified  bool      // with a second factor
	Used      time.Time // last; within a minute
	UsedFrom  string    // then

	App   string   // of ForApp: which of the organisation's applications
	Scope rbac.Set // of ForApp: what that may do in the person's name

	Provider string     `json:"-"` // the uid of the sign-in provider that it came from
	Within   auth.OrgID `json:"-"`
}

// SessionColumns lists the columns of one session, in the order ScanRow reads them.
const SessionColumns = `id, person, purpose, created_at, expires_at, address, user_agent, verified, used_at, used_from, provider, within, app, scope`

// ScanRow reads the value from a database row.
func (s *Session) ScanRow(row store.Scanner) error {
	var used int64
	var scope string
	err := row.Scan(&s.ID, &s.Person, &s.Purpose, store.UnixTime(&s.Created), store.UnixTime(&s.Expires),
		&s.Address, &s.UserAgent, &s.Verified, &used, &s.UsedFrom, &s.Provider, &s.Within, &s.App, &scope)
	s.Scope = rbac.Stored(scope)
	if s.Used = s.Created; used != 0 {
		s.Used = store.FromMicros(used)
	}
	return err
}

// A NewSession describes the session that a sign-in opens.
type NewSession struct {
	Purpose   string // ForConsole, ForCLI or ForApp
	Token     secret.String
	UserAgent string
	By        string // the way of signing in, such as "password"
	// RecordedIn is the organisation, if any, in whose audit log the caller records the sign-in with details of its own.
	RecordedIn auth.OrgID
}

// InsertSession signs in the person a, whose fields say where the session comes from and what it has proved. It returns the
// session's id. Every way of signing in ends here. Sessions that ran out go at the same time. tx must be store.ForAll.
func InsertSession(ctx context.Context, r *Service, tx *store.Tx, a iam.Actor, n NewSession) (string, error) {
	now := r.core.Now()
	if _, err := tx.ExecContext(ctx, `DELETE FROM person_session WHERE expires_at < $1`, now.UnixMicro()); err != nil {
		return "", fmt.Errorf("delete old sessions: %w", err)
	}
	life := ConsoleLife
	if n.Purpose != ForConsole {
		life = AccessLife
	}
	s := Session{ID: tokens.NewUID(), Person: a.Principal.ID, Purpose: n.Purpose, Created: now, Expires: now.Add(life),
		Address: iam.Clip(a.Address), UserAgent: iam.Clip(n.UserAgent)}
	if err := r.tellSignedIn(ctx, tx, s); err != nil {
		return "", err
	}
	const q = `INSERT INTO person_session (id, person, purpose, token_hash, created_at, expires_at, address, user_agent, verified, provider, within)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`
	err := store.Exec(ctx, tx, q, s.ID, s.Person, s.Purpose, tokens.FindHash(r.core.Ring, "session", n.Token),
		s.Created.UnixMicro(), s.Expires.UnixMicro(), s.Address, s.UserAgent, a.Verified, a.Provider, a.Within)
	if err != nil {
		return "", fmt.Errorf("insert session: %w", err)
	}
	return s.ID, r.recordSignIn(ctx, tx, a, s.ID, n)
}

// recordSignIn adds a sign-in to the audit log of each organisation that its session opens.
func (r *Service) recordSignIn(ctx context.Context, tx *store.Tx, a iam.Actor, session string, n NewSession) error {
	orgs, err := r.orgsOpenedBy(ctx, tx, a)
	if err != nil {
		return err
	}
	detail := map[string]any{"purpose": n.Purpose, "by": n.By, "session": session, "second_factor": a.Verified}
	for _, org := range orgs {
		if org == n.RecordedIn {
			continue
		}
		if err := a.Record(ctx, tx, org, "signin", a.Principal.ID, detail); err != nil {
			return err
		}
	}
	return nil
}

// recordRefusal adds a refused sign-in as a to the audit logs that would have had its success. Nobody has proved to be a,
// so the record has that person as its target, and not as its actor.
func (r *Service) recordRefusal(ctx context.Context, tx *store.Tx, a iam.Actor, by, reason string) error {
	orgs, err := r.orgsOpenedBy(ctx, tx, a)
	if err != nil {
		return err
	}
	stranger := iam.Actor{Principal: checker.Principal, Address: a.Address}
	for _, org := range orgs {
		if err := stranger.Record(ctx, tx, org, "signin.refused", a.Principal.ID, map[string]any{"by": by, "refused": reason}); err != nil {
			return err
		}
	}
	return nil
}

// orgsOpenedBy returns the organisations that a session of a opens, as a member or with support access. That includes one
// which still asks for a second factor, because the session can prove that without another sign-in.
func (r *Service) orgsOpenedBy(ctx context.Context, tx *store.Tx, a iam.Actor) ([]auth.OrgID, error) {
	const q = `SELECT org FROM member WHERE person = $1 UNION SELECT org FROM support_access WHERE person = $1 ORDER BY org`
	orgs, err := store.Column[auth.OrgID](ctx, tx, q, a.Principal.ID)
	if err != nil {
		return nil, fmt.Errorf("list organisations: %w", err)
	}
	var opened []auth.OrgID
	for _, org := range orgs {
		m, err := r.access.Membership(ctx, tx, org, a.Principal.ID)
		if err != nil {
			return nil, err
		}
		if access.ComesFrom(a, org, m).Holds {
			opened = append(opened, org)
		}
	}
	return opened, nil
}

// tellSignedIn has it told, once tx is committed, that s began.
func (r *Service) tellSignedIn(ctx context.Context, tx *store.Tx, s Session) error {
	if r.signedIn == nil {
		return nil
	}
	const q = `SELECT ` + SessionColumns + ` FROM person_session WHERE person = $1 ORDER BY id DESC LIMIT $2`
	before, err := store.List(ctx, tx, (*Session).ScanRow, q, s.Person, iam.MaxLimit)
	if err == nil {
		tx.OnCommit(func() { r.signedIn(s, before) })
	}
	return err
}

// Session returns who is signed in with token. It is read from the store every
// time, so that a session that was ended is over at once.
func (r *Service) Session(ctx context.Context, token secret.String, address string) (iam.Actor, error) {
	var s Session
	var p records.Person
	err := r.core.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		s, p, err = ReadSession(ctx, r, tx, token)
		return err
	})
	if err != nil {
		if errors.Is(err, refusals.ErrNoSession) {
			r.refusals.NoteRefusal(refusals.NotedRefusal{Class: refusals.RefusedSession, Address: address})
		}
		return iam.Actor{}, err
	}
	a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: p.ID}, Admin: p.Admin, Address: address, Session: s.ID, Verified: s.Verified,
		Provider: s.Provider, Within: s.Within, Expires: s.Expires}
	a.Admin = a.Admin && s.Provider == "" // an organisation's provider gives nothing beyond that organisation
	if err := r.access.UnlockedActor(ctx, a, ""); err != nil {
		if errs.CodeOf(err) == errs.Denied {
			r.refusals.NoteRefusal(refusals.NotedRefusal{Class: refusals.RefusedRule, Who: a.Principal.String(), Address: address})
		}
		return iam.Actor{}, err
	}
	NoteUse(ctx, r, s, address)
	return a, nil
}

// UseEvery is how exactly the last use of a session is known.
const UseEvery = time.Minute

// NoteUse notes that a session is used. If it cannot be noted, the request goes on:
// nothing depends on it.
func NoteUse(ctx context.Context, r *Service, s Session, address string) {
	if r.core.Now().Sub(s.Used) < UseEvery && (s.UsedFrom == address || s.UsedFrom == "" && s.Address == address) {
		return
	}
	err := r.core.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `UPDATE person_session SET used_at = $2, used_from = $3 WHERE id = $1`, s.ID, r.core.Now().UnixMicro(), iam.Clip(address))
	})
	if err != nil {
		r.core.Log.WarnContext(ctx, "cannot record the use of a session", "err", err)
	}
}

// ReadSession returns the session of token and its person, if both are good.
func ReadSession(ctx context.Context, r *Service, tx *store.Tx, token secret.String) (Session, records.Person, error) {
	const q = `SELECT ` + SessionColumns + ` FROM person_session WHERE token_hash = $1`
	s, err := iam.One[Session](tx.QueryRowContext(ctx, q, tokens.FindHash(r.core.Ring, "session", token)), refusals.ErrNoSession)
	if err != nil {
		return s, records.Person{}, err
	}
	p, err := SessionPerson(ctx, r, tx, s)
	return s, p, err
}

// SessionPerson returns the person of s, if s has not ended.
func SessionPerson(ctx context.Context, r *Service, tx *store.Tx, s Session) (records.Person, error) {
	return SessionPersonAt(ctx, tx, s, r.core.Now())
}

// SessionPersonAt is SessionPerson for a session that must not have expired by the time at.
func SessionPersonAt(ctx context.Context, tx *store.Tx, s Session, at time.Time) (records.Person, error) {
	p, err := records.ReadPerson(ctx, tx, s.Person)
	if errs.CodeOf(err) == errs.NotFound || err == nil && (p.Disabled || !at.Before(s.Expires)) {
		return records.Person{}, refusals.ErrNoSession
	}
	if err == nil && s.App != "" {
		err = appLets(ctx, tx, s)
	}
	return p, err
}

// SignOut ends the session of token, and the connections made with it.
func (r *Service) SignOut(ctx context.Context, token secret.String) error {
	return r.core.Change(store.ForAll(ctx), iam.Actor{}, func(tx *store.Tx) (iam.Effect, error) {
		s, p, err := ReadSession(ctx, r, tx, token)
		if err != nil {
			return iam.Effect{}, err
		}
		e := iam.Effect{By: auth.Principal{Kind: auth.Person, ID: p.ID}, Action: "signout", Target: s.ID}
		err = EndSession(ctx, r, tx, s.Person, s.ID, &e)
		return e, err
	})
}

// Sessions lists where a is signed in.
func (r *Service) Sessions(ctx context.Context, a iam.Actor) ([]Session, error) {
	if !a.Self() {
		return nil, errs.E(errs.Denied, "only a person has sessions")
	}
	const q = `SELECT ` + SessionColumns + ` FROM person_session WHERE person = $1 AND expires_at > $2 ORDER BY id`
	return iam.List[Session](store.ForAll(ctx), r.core, q, a.Principal.ID, r.core.Now().UnixMicro())
}

// RevokeSession ends one of a's sessions, and the connections made with it.
func (r *Service) RevokeSession(ctx context.Context, a iam.Actor, id string) error {
	if !a.Self() {
		return errs.E(errs.Denied, "only a person has sessions")
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "session.revoke", Target: id}
		err := EndSession(ctx, r, tx, a.Principal.ID, id, &e)
		return e, err
	})
}

// EndOtherSessions ends all of a's sessions but the one a works with, and the
// connections made with them.
func (r *Service) EndOtherSessions(ctx context.Context, a iam.Actor) error {
	if !a.Self() {
		return errs.E(errs.Denied, "only a person has sessions")
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "session.revoke_others", Target: a.Principal.ID}
		return e, EndOthers(ctx, r, tx, a, &e)
	})
}

// EndOthers ends every session of a's person but a's own, and adds that to e.
func EndOthers(ctx context.Context, r *Service, tx *store.Tx, a iam.Actor, e *iam.Effect) error {
	if _, err := tx.ExecContext(ctx, `DELETE FROM person_session WHERE person = $1 AND id <> $2`, a.Principal.ID, a.Session); err != nil {
		return fmt.Errorf("delete sessions: %w", err)
	}
	// A code or a link would be a session again.
	const links = `DELETE FROM mailed_code WHERE person = $1 AND (purpose = $2 OR purpose = $3)`
	if _, err := tx.ExecContext(ctx, links, a.Principal.ID, mailedPassword, mailedDevice); err != nil {
		return fmt.Errorf("delete codes: %w", err)
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM sign_in_code WHERE person = $1`, a.Principal.ID); err != nil {
		return fmt.Errorf("delete sign-in codes: %w", err)
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM reset_link WHERE person = $1`, a.Principal.ID); err != nil {
		return fmt.Errorf("delete reset link: %w", err)
	}
	return affectPerson(ctx, tx, a.Principal.ID, e)
}

// EndSession ends one session of a person, and adds that to e.
func EndSession(ctx context.Context, r *Service, tx *store.Tx, person, id string, e *iam.Effect) error {
	res, err := tx.ExecContext(ctx, `DELETE FROM person_session WHERE person = $1 AND id = $2`, person, id)
	if err := store.Found(res, err, errs.E(errs.NotFound, "session %q not found", id)); err != nil {
		return err
	}
	return affectPerson(ctx, tx, person, e)
}

// affectPerson adds a person to e in every organisation, because a person may
// be connected in each.
func affectPerson(ctx context.Context, tx *store.Tx, person string, e *iam.Effect) error {
	const q = `SELECT id FROM org ORDER BY id LIMIT $1`
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var org auth.OrgID
		if err := rows.Scan(&org); err != nil {
			return err
		}
		e.Affected = append(e.Affected, auth.Principal{Org: org, Kind: auth.Person, ID: person})
		return nil
	}, q, iam.MaxLimit+1)
	e.Everyone = len(e.Affected) > iam.MaxLimit
	return errs.While("list organisations", err)
}

// appLets checks that the application behind a session is still in use.
func appLets(ctx context.Context, tx *store.Tx, s Session) error {
	var n int
	const q = `SELECT COUNT(*) FROM sign_in_app WHERE org = $1 AND id = $2 AND NOT disabled`
	if err := tx.QueryRowContext(ctx, q, s.Within, s.App).Scan(&n); err != nil {
		return fmt.Errorf("look for application: %w", err)
	}
	if n != 1 {
		return refusals.ErrNoSession
	}
	return nil
}
