package people

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The kinds of second factors.
const (
	FactorTOTP    = "totp"    // an authenticator (TOTP, RFC 6238)
	FactorPasskey = "passkey" // a passkey (WebAuthn), which also signs in by itself
)

// MaxPasskeys limits the number of passkeys.
const MaxPasskeys = 20 // of one person

// A Passkey is what has to be known of one to check it.
type Passkey struct {
	ID         string
	Person     string
	Credential []byte
	Record     string
}

// ScanRow reads the value from a database row.
func (k *Passkey) ScanRow(row store.Scanner) error {
	return row.Scan(&k.ID, &k.Person, &k.Credential, &k.Record)
}

var errNoPasskey = errs.E(errs.NotFound, "this passkey is not known here")

// Passkeys returns the passkeys of a.
func (r *Service) Passkeys(ctx context.Context, a iam.Actor) ([]Passkey, error) {
	if err := onlyPerson(a); err != nil {
		return nil, err
	}
	const q = `SELECT id, person, credential, record FROM person_passkey WHERE person = $1 ORDER BY id`
	return iam.List[Passkey](store.ForAll(ctx), r.core, q, a.Principal.ID)
}

// MayAddPasskey checks that the session of a may add a passkey.
func (r *Service) MayAddPasskey(ctx context.Context, a iam.Actor) error {
	if err := onlyPerson(a); err != nil {
		return err
	}
	return r.core.View(store.ForAll(ctx), func(tx *store.Tx) error { return mayChangeFactors(ctx, tx, a) })
}

// AddPasskey gives a, a person, a passkey that was made, and verifies the session:
// it was made sure of the person just now. With a first second factor come recovery
// codes, which are never shown again.
func (r *Service) AddPasskey(ctx context.Context, a iam.Actor, name string, credential []byte, record string) ([]secret.String, error) {
	if err := onlyPerson(a); err != nil {
		return nil, err
	}
	if name == "" {
		name = "passkey"
	}
	if err := iam.CheckText("name", name, 50); err != nil {
		return nil, err
	}
	if len(credential) == 0 || len(credential) > 1023 || len(record) > 16<<10 {
		return nil, errs.E(errs.Invalid, "the passkey is too large")
	}
	id := tokens.NewUID()
	var fresh []secret.String
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		fresh = nil
		e := iam.Effect{Action: "factor.create", Target: a.Principal.ID, Detail: map[string]any{"factor": id, "kind": FactorPasskey}}
		if err := mayChangeFactors(ctx, tx, a); err != nil {
			return e, err
		}
		had, err := records.HasFactor(ctx, tx, a.Principal.ID)
		if err != nil {
			return e, err
		}
		var n int
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM person_passkey WHERE person = $1`, a.Principal.ID).Scan(&n); err != nil {
			return e, fmt.Errorf("count passkeys: %w", err)
		}
		if n >= MaxPasskeys {
			return e, errs.E(errs.Exhausted, "you have %d passkeys; remove one first", n)
		}
		const q = `INSERT INTO person_passkey (person, id, name, credential, record, created_at, used_at) VALUES ($1, $2, $3, $4, $5, $6, 0)`
		_, err = tx.ExecContext(ctx, q, a.Principal.ID, id, name, credential, record, r.core.Now().UnixMicro())
		if store.IsUnique(err) {
			return e, errs.E(errs.Conflict, "this passkey is already registered")
		}
		if err != nil {
			return e, fmt.Errorf("insert passkey: %w", err)
		}
		news := Notice{Subject: "A passkey was added", Text: "Your account has a new passkey for signing in."}
		if !had {
			news.factor = id
		}
		if err := r.tellMe(ctx, tx, a, news); err != nil {
			return e, err
		}
		if err := r.verifySession(ctx, tx, a, &e); err != nil || had {
			return e, err
		}
		fresh, err = r.newRecoveries(ctx, tx, a.Principal.ID)
		return e, err
	})
	return fresh, err
}

// FindPasskey returns a passkey by its credential id, for somebody who signs in
// with it.
func (r *Service) FindPasskey(ctx context.Context, credential []byte) (Passkey, error) {
	return store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) (Passkey, error) {
		const q = `SELECT id, person, credential, record FROM person_passkey WHERE credential = $1`
		return iam.One[Passkey](tx.QueryRowContext(ctx, q, credential), errNoPasskey)
	})
}

// SignInPasskey signs in whose passkey k has answered, as the caller has checked
// against k, and keeps its new record. One that may be there twice (cloned) signs
// in nobody, and says so on the record.
func (r *Service) SignInPasskey(ctx context.Context, k Passkey, record string, cloned bool, address, userAgent string) (secret.String, iam.Actor, error) {
	token := tokens.NewToken()
	var a iam.Actor
	var person records.Person
	err := r.core.Change(store.ForAll(ctx), iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: k.Person}, Address: address}, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "signin", Target: k.Person, Detail: map[string]any{"purpose": ForConsole, "by": FactorPasskey, "factor": k.ID}}
		var err error
		if person, err = records.ReadPerson(ctx, tx, k.Person); err != nil || person.Disabled {
			if err == nil || errs.CodeOf(err) == errs.NotFound {
				err = errNoPasskey
			}
			return e, err
		}
		a = iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: k.Person}, Admin: person.Admin, Address: address, Verified: true}
		if err := r.access.UnlockedActor(ctx, a, ""); err != nil {
			return e, err
		}
		if cloned {
			const reason = "the passkey's counter went backwards: it may have been cloned"
			e.Action, e.Detail["refused"] = "signin.refused", reason
			return e, r.recordRefusal(ctx, tx, a, FactorPasskey, reason)
		}
		if err := refuseProviderOnly(ctx, tx, k.Person); err != nil {
			return e, err
		}
		// Of two answers at once one wins.
		const use = `UPDATE person_passkey SET record = $3, used_at = $4 WHERE person = $1 AND id = $2 AND record = $5`
		res, err := tx.ExecContext(ctx, use, k.Person, k.ID, record, r.core.Now().UnixMicro(), k.Record)
		if err := store.Found(res, err, errNoPasskey); err != nil {
			return e, err
		}
		if err = NoteDevice(ctx, r, tx, person, a, userAgent); err != nil {
			return e, err
		}
		a.Session, err = InsertSession(ctx, r, tx, a, NewSession{Purpose: ForConsole, Token: token, UserAgent: userAgent, By: FactorPasskey})
		e.Detail["session"] = a.Session
		return e, err
	})
	if err == nil && cloned {
		err = errs.E(errs.Denied, "this passkey may have been cloned and is not accepted; sign in another way, and remove it")
	}
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	return token, a, nil
}
