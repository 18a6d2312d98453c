package people

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How long what a person holds is good for.
const (
	CodeLife    = 24 * time.Hour      // a sign-in code, and it is good once
	ConsoleLife = 12 * time.Hour      // a session of the console
	AccessLife  = 30 * 24 * time.Hour // an access token of the command line
)

// What a sign-in code, and the session made from it, is for.
const (
	ForConsole = "console"
	ForCLI     = "cli"
	ForApp     = "app" // a session only: an application of an organisation works in the person's name
)

// Person returns a person: an administrator may see anybody, others themselves.
func (r *Service) Person(ctx context.Context, a iam.Actor, id string) (records.Person, error) {
	if !a.Admin && (a.Principal.Kind != auth.Person || a.Principal.ID != id) {
		return records.Person{}, records.NoPerson(id)
	}
	return store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) (records.Person, error) {
		return records.ReadPerson(ctx, tx, id)
	})
}

// NewSignInCode returns a code with which a signs in to the console once. For a
// part of KeepMQ itself, such as a command on the server, the code is the first
// administrator's.
func (r *Service) NewSignInCode(ctx context.Context, a iam.Actor) (secret.String, error) {
	return r.newCode(ctx, a, ForConsole)
}

// NewAccessCode is like NewSignInCode, for the command line.
func (r *Service) NewAccessCode(ctx context.Context, a iam.Actor) (secret.String, error) {
	return r.newCode(ctx, a, ForCLI)
}

func (r *Service) newCode(ctx context.Context, a iam.Actor, purpose string) (secret.String, error) {
	if err := a.MayAdminister(); err != nil {
		return secret.String{}, err
	}
	var code secret.String
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		person, err := CodeOwner(ctx, tx, a)
		if err != nil {
			return iam.Effect{}, err
		}
		code, err = InsertCode(ctx, r, tx, person.ID, purpose)
		return iam.Effect{Action: "signin.code", Target: person.ID, Detail: map[string]any{"purpose": purpose}}, err
	})
	if err != nil {
		return secret.String{}, err
	}
	return code, nil
}

// CodeOwner returns who a code that a asks for signs in.
func CodeOwner(ctx context.Context, tx *store.Tx, a iam.Actor) (records.Person, error) {
	switch a.Principal.Kind {
	case auth.Person:
		return records.ReadPerson(ctx, tx, a.Principal.ID)
	case auth.System:
		const q = `SELECT ` + records.PersonColumns + ` FROM person WHERE admin AND NOT disabled ORDER BY created_at, id LIMIT 1`
		return iam.One[records.Person](sealed.QueryRow(ctx, tx, q),
			errs.E(errs.NotFound, "there is no administrator; start the server once to create the first"))
	default:
		return records.Person{}, errs.E(errs.Denied, "only a person can sign in")
	}
}

// InsertCode makes a code. Codes that ran out go at the same time.
func InsertCode(ctx context.Context, r *Service, tx *store.Tx, person, purpose string) (secret.String, error) {
	now := r.core.Now()
	if _, err := tx.ExecContext(ctx, `DELETE FROM sign_in_code WHERE expires_at < $1`, now.UnixMicro()); err != nil {
		return secret.String{}, fmt.Errorf("delete old sign-in codes: %w", err)
	}
	id := tokens.NewUID()
	code := tokens.NewToken()
	const q = `INSERT INTO sign_in_code (id, person, purpose, code_hash, created_at, expires_at) VALUES ($1, $2, $3, $4, $5, $6)`
	_, err := tx.ExecContext(ctx, q, id, person, purpose, tokens.FindHash(r.core.Ring, "code", code), now.UnixMicro(), now.Add(CodeLife).UnixMicro())
	return code, errs.While("insert sign-in code", err)
}

// SignIn takes a one-time code for a session, and the code is no more. The
// session lasts ConsoleLife or AccessLife, as the code says. Every refusal looks
// the same, and both outcomes are on the audit record.
func (r *Service) SignIn(ctx context.Context, code secret.String, address, userAgent string) (secret.String, iam.Actor, error) {
	token := tokens.NewToken()
	a := iam.Actor{Address: address}
	var person records.Person
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		var purpose string
		var err error
		person, purpose, err = r.takeCode(ctx, tx, code)
		if err != nil {
			return iam.Effect{}, err
		}
		a.Principal = auth.Principal{Kind: auth.Person, ID: person.ID}
		a.Admin = person.Admin
		if err := r.access.UnlockedActor(ctx, a, ""); err != nil {
			return iam.Effect{}, err
		}
		if err = NoteDevice(ctx, r, tx, person, a, userAgent); err != nil {
			return iam.Effect{}, err
		}
		a.Session, err = InsertSession(ctx, r, tx, a, NewSession{Purpose: purpose, Token: token, UserAgent: userAgent, By: "code"})
		if err != nil {
			return iam.Effect{}, err
		}
		const q = `UPDATE installation SET first_sign_in_at = $1 WHERE first_sign_in_at IS NULL`
		_, err = tx.ExecContext(ctx, q, r.core.Now().UnixMicro())
		return iam.Effect{By: a.Principal, Action: "signin", Target: person.ID,
			Detail: map[string]any{"purpose": purpose, "session": a.Session}}, errs.While("note first sign-in", err)
	})
	if err != nil {
		return secret.String{}, iam.Actor{}, r.refuseSignIn(ctx, address, err)
	}
	return token, a, nil
}

// takeCode deletes a good code and returns whose it was.
func (r *Service) takeCode(ctx context.Context, tx *store.Tx, code secret.String) (p records.Person, purpose string, err error) {
	const q = `DELETE FROM sign_in_code WHERE code_hash = $1 AND expires_at > $2 RETURNING person, purpose`
	var id string
	err = tx.QueryRowContext(ctx, q, tokens.FindHash(r.core.Ring, "code", code), r.core.Now().UnixMicro()).Scan(&id, &purpose)
	if errors.Is(err, sql.ErrNoRows) {
		return p, "", errBadCode
	}
	if err != nil {
		return p, "", fmt.Errorf("take sign-in code: %w", err)
	}
	p, err = records.ReadPerson(ctx, tx, id)
	if err == nil && p.Disabled {
		err = errBadCode
	}
	return p, purpose, err
}

// errBadCode says that a code is unknown, used, too old or its person disabled.
var errBadCode = errs.E(errs.Unauthenticated, "the code is wrong, was used or is too old; ask for a new one")

// refuseSignIn puts a refused sign-in on the audit record. A flood of guesses
// must not fill it: what is over the budget is counted in the next record.
func (r *Service) refuseSignIn(ctx context.Context, address string, refusal error) error {
	return r.refuseGuess(ctx, "", address, refusal)
}

// refusalTime is the least time that the records of a refused password take. An address with an account gets more records
// than one without, and the time of the answer must not show that.
const refusalTime = 50 * time.Millisecond

// refuseGuess is refuseSignIn for a guess at the account with an e-mail address, whose organisations get a record too. email may be "".
func (r *Service) refuseGuess(ctx context.Context, email, address string, refusal error) error {
	guesses := []error{errBadCode, errBadInvitation, errBadLogin, errBadLoginFactor, errBadReset}
	if !slices.ContainsFunc(guesses, func(guess error) bool { return errors.Is(refusal, guess) }) {
		return refusal
	}
	ok, unrecorded := r.refused.take(r.core.Now())
	r.core.Log.InfoContext(ctx, "sign-in refused", "address", address)
	if !ok {
		return refusal
	}
	a := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "sign-in"}, Address: address}
	start := time.Now()
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "signin.refuse", Target: "sign-in", Detail: map[string]any{"unrecorded": unrecorded}}
		if email == "" {
			return e, nil
		}
		return e, r.recordWrongPassword(ctx, tx, email, address)
	})
	if err != nil {
		return err
	}
	if email != "" {
		time.Sleep(refusalTime - time.Since(start))
	}
	return refusal
}

// recordWrongPassword calls recordRefusal for each account that signs in with an e-mail address.
func (r *Service) recordWrongPassword(ctx context.Context, tx *store.Tx, email, address string) error {
	logins, err := readPendingLogins(ctx, tx, email)
	if err != nil {
		return err
	}
	holder, found, err := records.PersonByEmail(ctx, tx, email)
	if err != nil {
		return err
	}
	if found {
		logins = append(logins, knownLogin{person: holder})
	}
	for _, k := range logins {
		a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: k.person.ID}, Admin: k.person.Admin, Address: address}
		if err := r.recordRefusal(ctx, tx, a, "password", "the password or the code is wrong"); err != nil {
			return err
		}
	}
	return nil
}
