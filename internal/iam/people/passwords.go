package people

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/mail"
	"net/netip"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/password"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Login is what a person signs in with.
type Login struct {
	Email    string
	Password secret.String
	Code     secret.String // of a second factor; empty: none was given
	Purpose  string        // ForConsole or ForCLI
}

// ErrSecondFactor says that the password is right and a code is needed, too.
var ErrSecondFactor = errs.SecondFactor.E(errs.Unauthenticated, "a code of your second factor is needed, too")

// errBadLogin is the answer to every sign-in with a password that is not good.
var errBadLogin = errs.E(errs.Unauthenticated, "the e-mail address, the password or the code is wrong")

// errBadLoginFactor is errBadFactor for a sign-in. Like ErrSecondFactor, it tells that the password is right.
var errBadLoginFactor = errs.E(errs.Unauthenticated, "%s", errs.Message(errBadFactor))

// How often a password may be tried. Whoever signed in from an address before is
// counted apart there, so that others who try do not lock them out.
const (
	TriesEvery  = 30 * time.Second // for one person, from addresses that are not known
	TriesBurst  = 10
	knownEvery  = 10 * time.Second // for one person, from one network
	KnownBurst  = 10
	sourceEvery = time.Second // from one network
	sourceBurst = 60
)

// normalEmail returns an e-mail address as it is stored and compared.
func normalEmail(s string) (string, error) {
	s = strings.ToLower(strings.TrimSpace(s))
	if a, err := mail.ParseAddress(s); err != nil || a.Address != s || len(s) > 254 {
		return "", errs.E(errs.Invalid, "email must be an address like ann@example.com")
	}
	return s, nil
}

// network returns the part of an address that one visitor has: an IPv4 address, or
// an IPv6 network (/64).
func network(address string) string {
	a, err := netip.ParseAddr(address)
	if ap, e := netip.ParseAddrPort(address); e == nil {
		a, err = ap.Addr(), nil
	}
	if err != nil {
		return address
	}
	if a = a.Unmap(); a.Is4() {
		return a.String()
	}
	p, _ := a.WithZone("").Prefix(64) // of an IPv6 address there is one
	return p.String()
}

// A knownLogin is what the store has of who signs in.
type knownLogin struct {
	person   records.Person
	password string
	known    bool // they signed in from this network before
	factors  bool // they have a second factor
}

// LogIn signs a person in with a password and, if they have one, a second factor.
// Every refusal of the address or the password looks the same and costs the same, and both
// outcomes are on the audit record. Whoever tries too often waits.
func (r *Service) LogIn(ctx context.Context, l Login, address, userAgent string) (secret.String, iam.Actor, error) {
	email, err := normalEmail(l.Email)
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	k, err := r.readLogin(ctx, email, address)
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	tries := r.triesOf(email, address, k.known)
	if d := r.tries.take(r.core.Now(), tries...); d > 0 {
		return secret.String{}, iam.Actor{}, tooMany(d)
	}
	token, a, err := r.logIn(ctx, k, l, address, userAgent)
	if errors.Is(err, errBadLogin) {
		token, a, err = r.logInPending(ctx, email, l, address, userAgent)
	}
	if errors.Is(err, errBadLogin) || errors.Is(err, errBadLoginFactor) {
		return secret.String{}, iam.Actor{}, r.refuseGuess(ctx, email, address, err)
	}
	r.tries.back(r.core.Now(), tries...)
	return token, a, err
}

// logIn checks what LogIn was given, and that only.
func (r *Service) logIn(ctx context.Context, k knownLogin, l Login, address, userAgent string) (secret.String, iam.Actor, error) {
	ok, outdated, err := password.Verify(ctx, k.password, l.Password)
	switch {
	case err != nil && k.password != "":
		return secret.String{}, iam.Actor{}, errs.Wrap(errs.Unavailable, err, "the password cannot be checked now; try again")
	case err != nil || !ok || k.person.Disabled:
		return secret.String{}, iam.Actor{}, errBadLogin
	case k.factors && l.Code.Reveal() == "":
		return secret.String{}, iam.Actor{}, ErrSecondFactor
	}
	fresh := ""
	if outdated {
		if fresh, err = password.Hash(ctx, l.Password); err != nil {
			return secret.String{}, iam.Actor{}, iam.Outage.Wrap(err)
		}
	}
	return r.openSession(ctx, k, l, fresh, address, userAgent)
}

// triesOf returns what an attempt counts for.
func (r *Service) triesOf(email, address string, known bool) []try {
	from := network(address)
	all := []try{{"from " + from, sourceEvery, sourceBurst}, {email + " from " + from, knownEvery, KnownBurst}}
	if !known {
		all = append(all, try{"to " + email, TriesEvery, TriesBurst})
	}
	return all
}

func (r *Service) readLogin(ctx context.Context, email, address string) (k knownLogin, err error) {
	err = r.core.View(store.ForAll(ctx), func(tx *store.Tx) error {
		p, found, err := records.PersonByEmail(ctx, tx, email)
		if err != nil || !found {
			return err
		}
		k.person = p
		if err := tx.QueryRowContext(ctx, `SELECT password FROM person WHERE id = $1`, p.ID).Scan(&k.password); err != nil {
			return fmt.Errorf("read password: %w", err)
		}
		if k.known, err = isKnown(ctx, tx, p.ID, r.knownHash("network", network(address))); err != nil {
			return err
		}
		k.factors, err = records.HasFactor(ctx, tx, p.ID)
		return err
	})
	return k, err
}

func (r *Service) knownHash(what, value string) []byte {
	return r.core.Ring.MAC("registry/known/1", []byte(what), []byte(value))
}

func isKnown(ctx context.Context, tx *store.Tx, person string, hash []byte) (bool, error) {
	n, err := store.Value[int](ctx, tx, `SELECT COUNT(*) FROM person_known WHERE person = $1 AND hash = $2`, person, hash)
	return n > 0, errs.While("look for known address", err)
}

// NoteDevice remembers from where, and with what, p signs in as a. What is new is on
// record, and told to them; the first sign-in of all is no news.
func NoteDevice(ctx context.Context, r *Service, tx *store.Tx, p records.Person, a iam.Actor, userAgent string) error {
	before, same, err := r.countKnown(ctx, tx, p.ID, a.Address, userAgent)
	if err != nil {
		return err
	}
	if err := r.noteKnown(ctx, tx, p.ID, a.Address, userAgent); err != nil {
		return err
	}
	if before == 0 || same == 2 {
		return nil
	}
	e := iam.Effect{Action: "signin.new_device", Target: a.Principal.ID, Detail: map[string]any{"program": iam.Clip(userAgent)}}
	if err := audit.Append(ctx, tx, e.Event(a)); err != nil {
		return fmt.Errorf("append audit record: %w", err)
	}
	r.core.Log.InfoContext(ctx, "sign-in from a new network or program", "client", p.ID, "address", a.Address)
	return Tell(ctx, r, tx, p, a, Notice{Subject: "New sign-in to your account", program: userAgent,
		Text: "Someone signed in to your account from a new network or program."})
}

// countKnown returns how many networks and programs of a person are known, and how
// many of these two are: 2 says that the device is.
func (r *Service) countKnown(ctx context.Context, tx *store.Tx, person, address, userAgent string) (all, same int, err error) {
	h := r.knownHashes(address, userAgent)
	const q = `SELECT COUNT(*), COUNT(CASE WHEN hash = $2 OR hash = $3 THEN 1 END) FROM person_known WHERE person = $1`
	err = tx.QueryRowContext(ctx, q, person, h[0], h[1]).Scan(&all, &same)
	return all, same, errs.While("count known addresses", err)
}

func (r *Service) knownHashes(address, userAgent string) [2][]byte {
	return [2][]byte{r.knownHash("network", network(address)), r.knownHash("program", unnumbered(userAgent))}
}

// unnumbered returns what a program calls itself without its version: an update makes
// it no new one.
func unnumbered(userAgent string) string {
	return strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' || c == '.' {
			return -1
		}
		return c
	}, userAgent)
}

// MaxKnown is how many networks and programs of a person are remembered.
const MaxKnown = 100

// noteKnown remembers from where, and with what, a person signed in.
func (r *Service) noteKnown(ctx context.Context, tx *store.Tx, person, address, userAgent string) error {
	for _, h := range r.knownHashes(address, userAgent) {
		const q = `INSERT INTO person_known (person, hash, seen_at) VALUES ($1, $2, $3)
			ON CONFLICT (person, hash) DO UPDATE SET seen_at = excluded.seen_at`
		if _, err := tx.ExecContext(ctx, q, person, h, r.core.Now().UnixMicro()); err != nil {
			return fmt.Errorf("note address: %w", err)
		}
	}
	const prune = `DELETE FROM person_known WHERE person = $1 AND hash NOT IN
		(SELECT hash FROM person_known WHERE person = $1 ORDER BY seen_at DESC LIMIT $2)`
	_, err := tx.ExecContext(ctx, prune, person, MaxKnown)
	return errs.While("forget addresses", err)
}

// openSession checks the second factor and makes the session of somebody whose
// password is right. fresh is the new hash of the password, if it needs one.
func (r *Service) openSession(ctx context.Context, k knownLogin, l Login, fresh, address, userAgent string) (secret.String, iam.Actor, error) {
	token := tokens.NewToken()
	a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: k.person.ID}, Admin: k.person.Admin, Address: address}
	var refused error // after what was stored all the same
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		refused = nil
		e := iam.Effect{Action: "signin", Target: k.person.ID, Detail: map[string]any{"purpose": l.Purpose, "by": "password"}}
		var stored string
		if err := tx.QueryRowContext(ctx, `SELECT password FROM person WHERE id = $1 AND NOT disabled`, k.person.ID).Scan(&stored); err != nil || stored != k.password {
			if err == nil || errors.Is(err, sql.ErrNoRows) {
				err = errBadLogin // it was changed meanwhile
			}
			return e, err
		}
		if err := r.access.UnlockedActor(ctx, a, ""); err != nil {
			return e, err
		}
		if err := refuseProviderOnly(ctx, tx, k.person.ID); err != nil {
			return e, err
		}
		factors, err := records.HasFactor(ctx, tx, k.person.ID)
		if err != nil {
			return e, err
		}
		a.Verified = false
		if factors {
			how, err := r.takeFactor(ctx, tx, k.person.ID, l.Code, errBadLoginFactor)
			if err != nil {
				return e, err
			}
			e.Detail["second_factor"], a.Verified = how, true
			if err := r.tellRecovery(ctx, tx, a, how); err != nil {
				return e, err
			}
		} else if refused, err = r.confirmDevice(ctx, tx, k.person, a, l.Code, userAgent, &e); err != nil || refused != nil {
			return e, err
		}
		if fresh != "" {
			if _, err := tx.ExecContext(ctx, `UPDATE person SET password = $2 WHERE id = $1`, k.person.ID, fresh); err != nil {
				return e, fmt.Errorf("renew password hash: %w", err)
			}
		}
		if err = NoteDevice(ctx, r, tx, k.person, a, userAgent); err != nil {
			return e, err
		}
		a.Session, err = InsertSession(ctx, r, tx, a, NewSession{Purpose: l.Purpose, Token: token, UserAgent: userAgent, By: "password"})
		e.Detail["session"] = a.Session
		return e, err
	})
	if err == nil {
		err = refused
	}
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	return token, a, nil
}

// SetPassword gives a, a person, a new password. Who has one already proves it
// with the old. Every other session of theirs ends.
func (r *Service) SetPassword(ctx context.Context, a iam.Actor, old, fresh secret.String) error {
	return r.setPassword(ctx, a, old, fresh, false)
}

// SetFirstPassword is SetPassword for the setup wizard. A first password replaces no secret
// that could have leaked, so the person stays signed in elsewhere, such as on a command line.
func (r *Service) SetFirstPassword(ctx context.Context, a iam.Actor, old, fresh secret.String) error {
	return r.setPassword(ctx, a, old, fresh, true)
}

func (r *Service) setPassword(ctx context.Context, a iam.Actor, old, fresh secret.String, firstKeepsSessions bool) error {
	if !a.Self() {
		return errs.E(errs.Denied, "only a person has a password")
	}
	p, stored, err := r.readMe(ctx, a)
	if err != nil {
		return err
	}
	waits, err := r.Pending(ctx, a)
	if err != nil {
		return err
	}
	if p.Email == "" && waits == nil {
		return errs.E(errs.Invalid, "set your e-mail address first: you sign in with it and the password")
	}
	if stored != "" {
		if err := r.provePassword(ctx, p.ID, stored, old); err != nil {
			return err
		}
	}
	orgs, err := store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) ([]string, error) {
		return orgNames(ctx, tx, p.ID)
	})
	if err != nil {
		return err
	}
	if err := password.Strong(fresh, append(orgs, p.Name, p.Email)...); err != nil {
		return err
	}
	hash, err := password.Hash(ctx, fresh)
	if err != nil {
		return iam.Outage.Wrap(err)
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "password.set", Target: p.ID}
		if err := checkOwnsAccount(ctx, tx, a); err != nil {
			return e, err
		}
		const q = `UPDATE person SET password = $2 WHERE id = $1 AND password = $3`
		res, err := tx.ExecContext(ctx, q, p.ID, hash, stored)
		if err := store.Found(res, err, errs.E(errs.Conflict, "the password was changed meanwhile")); err != nil {
			return e, err
		}
		if err := warnProviderOnly(ctx, tx, p.ID); err != nil {
			return e, err
		}
		if stored == "" && firstKeepsSessions {
			return e, Tell(ctx, r, tx, p, a, Notice{Subject: "Your password was set", Text: "Your account now has a password."})
		}
		if err := Tell(ctx, r, tx, p, a, Notice{Subject: "Your password was changed", Text: "Your account has a new password. All your other sessions have ended."}); err != nil {
			return e, err
		}
		return e, EndOthers(ctx, r, tx, a, &e)
	})
}

// orgNames returns what the organisations of a person are called.
func orgNames(ctx context.Context, tx *store.Tx, person string) ([]string, error) {
	const q = `SELECT o.id, o.name FROM member m JOIN org o ON o.id = m.org WHERE m.person = $1 ORDER BY o.id`
	var all []string
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var id, name string
		err := rows.Scan(&id, &name)
		all = append(all, id, name)
		return err
	}, q, person)
	return all, errs.While("list organisations", err)
}
