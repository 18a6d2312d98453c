package people

import (
	"context"
	"crypto/rand"
	"encoding/base32"
	"fmt"
	"strings"
	"time"

	"github.com/pquerna/otp"
	"github.com/pquerna/otp/totp"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Parameters of second factors.
const (
	TOTPPeriod  = 30 // seconds; what every authenticator expects
	totpSkew    = 1  // steps before and after now whose codes are good
	totpPurpose = "registry/totp/1"
	maxTOTP     = 5  // authenticators of one person
	Recoveries  = 10 // recovery codes
	byRecovery  = "recovery"
	codeLetters = "ABCDEFGHJKLMNPQRSTUVWXYZ23456789"
)

// A Factor is a second factor.
type Factor struct {
	ID        string
	Kind      string // FactorTOTP or FactorPasskey
	Name      string
	Confirmed bool // a code of it was seen, and so it counts
	Created   time.Time
	Used      time.Time // of a passkey: last; zero: never
}

// ScanRow reads the value from a database row.
func (f *Factor) ScanRow(row store.Scanner) error {
	return row.Scan(&f.ID, &f.Kind, &f.Name, &f.Confirmed, store.UnixTime(&f.Created), store.Time(&f.Used))
}

func onlyPerson(a iam.Actor) error {
	if !a.Self() {
		return errs.E(errs.Denied, "only a person has second factors")
	}
	return nil
}

// Factors lists the second factors of a, and how many recovery codes are left.
func (r *Service) Factors(ctx context.Context, a iam.Actor) (all []Factor, left int, err error) {
	if err := onlyPerson(a); err != nil {
		return nil, 0, err
	}
	const q = `SELECT id, 'totp', name, confirmed, created_at, 0 FROM person_totp WHERE person = $1
		UNION ALL SELECT id, 'passkey', name, TRUE, created_at, used_at FROM person_passkey WHERE person = $1 ORDER BY 5, 1`
	if all, err = iam.List[Factor](store.ForAll(ctx), r.core, q, a.Principal.ID); err != nil {
		return nil, 0, err
	}
	err = r.core.View(store.ForAll(ctx), func(tx *store.Tx) error {
		err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM person_recovery WHERE person = $1`, a.Principal.ID).Scan(&left)
		return errs.While("count recovery codes", err)
	})
	return all, left, err
}

// mayChangeFactors checks that a session may add or take away second factors: who
// has one must have proved it, else a stolen session could.
func mayChangeFactors(ctx context.Context, tx *store.Tx, a iam.Actor) error {
	if err := checkOwnsAccount(ctx, tx, a); err != nil {
		return err
	}
	return checkVerified(ctx, tx, a)
}

// checkVerified refuses a session that has not proved the second factor that its person has.
func checkVerified(ctx context.Context, tx *store.Tx, a iam.Actor) error {
	has, err := records.HasFactor(ctx, tx, a.Principal.ID)
	if err == nil && has && !a.Verified {
		err = errs.E(errs.Denied, "first verify one of your second factors in this session")
	}
	return err
}

// MayTakeKeys checks that a may be given signing keys of the installation: a person
// who administers it and who has proved, in this session, the second factor that
// they have.
func (r *Service) MayTakeKeys(ctx context.Context, a iam.Actor) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	if err := onlyPerson(a); err != nil {
		return err
	}
	return r.core.View(store.ForAll(ctx), func(tx *store.Tx) error { return mayChangeFactors(ctx, tx, a) })
}

// AddFactor makes an authenticator, which counts as soon as it is confirmed. It
// returns the URL (otpauth) with its secret, which is never shown again.
func (r *Service) AddFactor(ctx context.Context, a iam.Actor, name string) (Factor, secret.String, error) {
	if err := onlyPerson(a); err != nil {
		return Factor{}, secret.String{}, err
	}
	if name == "" {
		name = "authenticator"
	}
	if err := iam.CheckText("name", name, 50); err != nil {
		return Factor{}, secret.String{}, err
	}
	raw := make([]byte, 20) // as long as SHA-1's output (RFC 4226 §4)
	_, _ = rand.Read(raw)   // it never fails; the program ends if the system has no randomness
	f := Factor{Name: name, Created: r.core.Now()}
	var err error
	f.ID = tokens.NewUID()
	sealed, err := r.core.Ring.Seal(totpPurpose+a.Principal.ID+f.ID, raw)
	if err != nil {
		return Factor{}, secret.String{}, iam.Outage.Wrap(err)
	}
	var account string
	err = r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "factor.create", Target: a.Principal.ID, Detail: map[string]any{"factor": f.ID, "kind": "totp"}}
		p, err := records.ReadPerson(ctx, tx, a.Principal.ID)
		if err != nil {
			return e, err
		}
		if account = p.Email; account == "" {
			account = p.Name
		}
		if err := mayChangeFactors(ctx, tx, a); err != nil {
			return e, err
		}
		// What was never confirmed goes.
		if _, err := tx.ExecContext(ctx, `DELETE FROM person_totp WHERE person = $1 AND NOT confirmed`, a.Principal.ID); err != nil {
			return e, fmt.Errorf("delete unconfirmed factors: %w", err)
		}
		var n int
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM person_totp WHERE person = $1`, a.Principal.ID).Scan(&n); err != nil {
			return e, fmt.Errorf("count factors: %w", err)
		}
		if n >= maxTOTP {
			return e, errs.E(errs.Exhausted, "you have %d authenticators; delete one first", n)
		}
		const q = `INSERT INTO person_totp (person, id, name, secret, created_at) VALUES ($1, $2, $3, $4, $5)`
		_, err = tx.ExecContext(ctx, q, a.Principal.ID, f.ID, f.Name, sealed, f.Created.UnixMicro())
		return e, errs.While("insert factor", err)
	})
	if err != nil {
		return Factor{}, secret.String{}, err
	}
	key, err := totp.Generate(totp.GenerateOpts{Issuer: "KeepMQ", AccountName: account, Secret: raw, Period: TOTPPeriod})
	if err != nil {
		return Factor{}, secret.String{}, fmt.Errorf("make otpauth URL: %w", err)
	}
	return f, secret.New(key.URL()), nil
}

// errBadFactor says that a code of a second factor is not good.
var errBadFactor = errs.E(errs.Denied, "the code is wrong, or was used already; wait for the next one")

// ConfirmFactor has an authenticator count, because a shows a code of it, and
// verifies the session. With the first one come the recovery codes, which are
// never shown again.
func (r *Service) ConfirmFactor(ctx context.Context, a iam.Actor, id string, code secret.String) ([]secret.String, error) {
	if err := r.mayTryFactor(a); err != nil {
		return nil, err
	}
	var fresh []secret.String
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		fresh = nil
		e := iam.Effect{Action: "factor.confirm", Target: a.Principal.ID, Detail: map[string]any{"factor": id}}
		first, err := records.HasFactor(ctx, tx, a.Principal.ID)
		if err != nil {
			return e, err
		}
		if err := mayChangeFactors(ctx, tx, a); err != nil {
			return e, err
		}
		if err := r.takeTOTP(ctx, tx, a.Principal.ID, id, false, code); err != nil {
			return e, err
		}
		n := Notice{Subject: "An authenticator was added", Text: "Your account has a new authenticator for signing in."}
		if !first {
			n.factor = id
		}
		if err := r.tellMe(ctx, tx, a, n); err != nil {
			return e, err
		}
		if err := r.verifySession(ctx, tx, a, &e); err != nil || first {
			return e, err
		}
		fresh, err = r.newRecoveries(ctx, tx, a.Principal.ID)
		return e, err
	})
	return fresh, r.triedFactor(a, err)
}

// VerifySession notes that a session was proved with a second factor.
func (r *Service) VerifySession(ctx context.Context, a iam.Actor, code secret.String) error {
	if err := r.mayTryFactor(a); err != nil {
		return err
	}
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "session.verify", Target: a.Principal.ID, Detail: map[string]any{"session": a.Session}}
		how, err := r.takeFactor(ctx, tx, a.Principal.ID, code, errBadFactor)
		if err != nil {
			return e, err
		}
		e.Detail["second_factor"] = how
		if err := r.tellRecovery(ctx, tx, a, how); err != nil {
			return e, err
		}
		return e, r.verifySession(ctx, tx, a, &e)
	})
	return r.triedFactor(a, err)
}

// mayTryFactor and triedFactor bound how often codes are guessed.
func (r *Service) mayTryFactor(a iam.Actor) error {
	if err := onlyPerson(a); err != nil {
		return err
	}
	if d := r.tries.take(r.core.Now(), factorTry(a)); d > 0 {
		return tooMany(d)
	}
	return nil
}

func (r *Service) triedFactor(a iam.Actor, err error) error {
	if err == nil || errs.CodeOf(err) != errs.Denied {
		r.tries.back(r.core.Now(), factorTry(a))
	}
	return err
}

func factorTry(a iam.Actor) try { return try{"factor of " + a.Principal.ID, TriesEvery, TriesBurst} }

// verifySession notes it, and has the person's connections asked for again.
func (r *Service) verifySession(ctx context.Context, tx *store.Tx, a iam.Actor, e *iam.Effect) error {
	if _, err := tx.ExecContext(ctx, `UPDATE person_session SET verified = TRUE WHERE id = $1 AND person = $2`, a.Session, a.Principal.ID); err != nil {
		return fmt.Errorf("verify session: %w", err)
	}
	return affectPerson(ctx, tx, a.Principal.ID, e)
}

// takeFactor uses up a code of any of a person's second factors, or a recovery
// code, and returns which. bad is the answer to one that is not good.
func (r *Service) takeFactor(ctx context.Context, tx *store.Tx, person string, code secret.String, bad error) (string, error) {
	s := plainCode(code)
	if len(s) == recoveryLength {
		res, err := tx.ExecContext(ctx, `DELETE FROM person_recovery WHERE person = $1 AND code_hash = $2`, person, r.recoveryHash(person, s))
		return byRecovery, store.Found(res, err, bad)
	}
	const q = `SELECT id FROM person_totp WHERE person = $1 AND confirmed ORDER BY id`
	ids, err := store.Column[string](ctx, tx, q, person)
	if err != nil {
		return "", err
	}
	for _, id := range ids {
		err := r.takeTOTP(ctx, tx, person, id, true, code)
		if err == nil {
			return "totp", nil
		}
		if errs.CodeOf(err) != errs.Denied {
			return "", err
		}
	}
	return "", bad
}

// takeTOTP uses up a code of an authenticator: each is good once, and none that is
// older than one that was taken.
func (r *Service) takeTOTP(ctx context.Context, tx *store.Tx, person, id string, confirmed bool, code secret.String) error {
	var sealed []byte
	var last int64
	const q = `SELECT secret, step FROM person_totp WHERE person = $1 AND id = $2 AND confirmed = $3`
	row := tx.QueryRowContext(ctx, q, person, id, confirmed)
	if err := store.NoRow(row.Scan(&sealed, &last), errs.E(errs.NotFound, "second factor %q not found", iam.Clip(id))); err != nil {
		return err
	}
	raw, err := r.core.Ring.Open(totpPurpose+person+id, sealed)
	if err != nil {
		return fmt.Errorf("open factor: %w", err)
	}
	key := base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(raw)
	now := r.core.Now().Unix() / TOTPPeriod
	for step := now - totpSkew; step <= now+totpSkew; step++ {
		if step <= last {
			continue
		}
		ok, err := totp.ValidateCustom(plainCode(code), key, time.Unix(step*TOTPPeriod, 0),
			totp.ValidateOpts{Period: TOTPPeriod, Digits: otp.DigitsSix, Algorithm: otp.AlgorithmSHA1})
		if err != nil || !ok {
			continue
		}
		const use = `UPDATE person_totp SET step = $3, confirmed = TRUE WHERE person = $1 AND id = $2 AND step = $4`
		res, err := tx.ExecContext(ctx, use, person, id, step, last)
		return store.Found(res, err, errBadFactor)
	}
	return errBadFactor
}

// plainCode returns a code without what people put between its parts.
func plainCode(code secret.String) string {
	return strings.ToUpper(strings.NewReplacer(" ", "", "-", "").Replace(strings.TrimSpace(code.Reveal())))
}

// DeleteFactor deletes an authenticator or a passkey. With the last go the recovery
// codes.
func (r *Service) DeleteFactor(ctx context.Context, a iam.Actor, id string) error {
	if err := onlyPerson(a); err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "factor.delete", Target: a.Principal.ID, Detail: map[string]any{"factor": id}}
		if err := mayChangeFactors(ctx, tx, a); err != nil {
			return e, err
		}
		if err := r.tellMe(ctx, tx, a, Notice{Subject: "A second factor was removed", Text: "An authenticator or a passkey was removed from your account."}); err != nil {
			return e, err
		}
		return e, r.dropFactor(ctx, tx, a.Principal.ID, id, &e)
	})
}

// dropFactor deletes a person's second factor, and with the last the recovery codes.
func (r *Service) dropFactor(ctx context.Context, tx *store.Tx, person, id string, e *iam.Effect) error {
	none := errs.E(errs.NotFound, "second factor %q not found", iam.Clip(id))
	res, err := tx.ExecContext(ctx, `DELETE FROM person_totp WHERE person = $1 AND id = $2`, person, id)
	if err = store.Found(res, err, none); errs.CodeOf(err) == errs.NotFound && err != nil {
		res, err = tx.ExecContext(ctx, `DELETE FROM person_passkey WHERE person = $1 AND id = $2`, person, id)
		err = store.Found(res, err, none)
	}
	if err != nil {
		return err
	}
	left, err := records.HasFactor(ctx, tx, person)
	if err != nil || left {
		return err
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM person_recovery WHERE person = $1`, person); err != nil {
		return fmt.Errorf("delete recovery codes: %w", err)
	}
	if _, err := tx.ExecContext(ctx, `UPDATE person_session SET verified = FALSE WHERE person = $1`, person); err != nil {
		return fmt.Errorf("sessions without a factor: %w", err)
	}
	return affectPerson(ctx, tx, person, e)
}

// recoveryLength is how many letters a recovery code has: 80 bits.
const recoveryLength = 16

func (r *Service) recoveryHash(person, code string) []byte {
	return tokens.FindHash(r.core.Ring, "recovery of "+person, secret.New(code))
}

// RenewRecoveries replaces a's recovery codes by new ones, which are never shown
// again.
func (r *Service) RenewRecoveries(ctx context.Context, a iam.Actor) ([]secret.String, error) {
	if err := onlyPerson(a); err != nil {
		return nil, err
	}
	var fresh []secret.String
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "recovery.create", Target: a.Principal.ID}
		has, err := records.HasFactor(ctx, tx, a.Principal.ID)
		if err == nil && !has {
			err = errs.E(errs.Invalid, "recovery codes come with a second factor; add one first")
		}
		if err == nil {
			err = mayChangeFactors(ctx, tx, a)
		}
		if err != nil {
			return e, err
		}
		if err := r.tellMe(ctx, tx, a, Notice{Subject: "Your recovery codes were replaced", Text: "Your account has new recovery codes. The old ones have stopped working."}); err != nil {
			return e, err
		}
		fresh, err = r.newRecoveries(ctx, tx, a.Principal.ID)
		return e, err
	})
	if err != nil {
		return nil, err
	}
	return fresh, nil
}

func (r *Service) newRecoveries(ctx context.Context, tx *store.Tx, person string) ([]secret.String, error) {
	if _, err := tx.ExecContext(ctx, `DELETE FROM person_recovery WHERE person = $1`, person); err != nil {
		return nil, fmt.Errorf("delete recovery codes: %w", err)
	}
	var all []secret.String
	for range Recoveries {
		s := tokens.Random(codeLetters, recoveryLength)
		if _, err := tx.ExecContext(ctx, `INSERT INTO person_recovery (person, code_hash) VALUES ($1, $2)`, person, r.recoveryHash(person, s)); err != nil {
			return nil, fmt.Errorf("insert recovery code: %w", err)
		}
		all = append(all, secret.New(s[:4]+"-"+s[4:8]+"-"+s[8:12]+"-"+s[12:]))
	}
	return all, nil
}

// SetSecondFactor has members of an organisation need a second factor, or no more.
// Who has not proved one in their session sees nothing of it but that. Who asks for
// it must have proved one: else they would be the first who is shut out.
func (r *Service) SetSecondFactor(ctx context.Context, a iam.Actor, org auth.OrgID, needed bool) error {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	if needed && a.Principal.Kind == auth.Person && !a.Verified {
		return errs.E(errs.Denied, "add a second factor yourself first, and verify it in this session")
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "org.second_factor", Target: string(org), Detail: map[string]any{"needed": needed}}
		if _, err := tx.ExecContext(ctx, `UPDATE org SET second_factor = $2 WHERE id = $1`, org, needed); err != nil {
			return e, fmt.Errorf("update organisation: %w", err)
		}
		if needed {
			if err := warnOfMissingFactors(ctx, tx, org); err != nil {
				return e, err
			}
		}
		return e, access.AffectHolders(ctx, tx, org, &e)
	})
}

// warnOfMissingFactors counts the members who lose their e-mails. One who rarely signs in would not notice.
func warnOfMissingFactors(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	people, err := store.Column[string](ctx, tx, `SELECT person FROM member WHERE org = $1 AND NOT disabled`, org)
	if err != nil {
		return fmt.Errorf("list members: %w", err)
	}
	missing := 0
	for _, person := range people {
		has, err := records.HasFactor(ctx, tx, person)
		if err != nil {
			return err
		}
		if !has {
			missing++
		}
	}
	if missing > 0 {
		iam.Warn(ctx, tx, "members without a second factor (%d) get no alarms or alerts by e-mail until they add one; see: keepmq contact list", missing)
	}
	return nil
}
