package people

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/password"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// errStaleResetLink does not say what has changed, because whoever has the link may be its issuer.
var errStaleResetLink = errs.E(errs.Denied, "whoever issued this link may no longer reset this account; ask for a new one")

// A ResetForm says what somebody must enter to use a link.
type ResetForm struct {
	ResetScope
	Email      string // with which the person signs in
	NeedsEmail bool   // the account has no address to go with the password
	NeedsCode  bool   // of a second factor
}

// CheckReset returns the form for a link that was e-mailed or that an administrator issued. It does not consume the link.
func (r *Service) CheckReset(ctx context.Context, link secret.String) (ResetForm, error) {
	x, err := r.viewIssuedReset(ctx, link)
	if err == nil {
		needsEmail := x.Password && x.person.Email == ""
		return ResetForm{ResetScope: x.ResetScope, Email: x.person.Email, NeedsEmail: needsEmail, NeedsCode: x.needsCode}, nil
	}
	if !errors.Is(err, errBadReset) {
		return ResetForm{}, err
	}
	k, _, err := r.readReset(ctx, link)
	return ResetForm{ResetScope: ResetScope{Password: true}, Email: k.person.Email, NeedsCode: k.factors}, err
}

// An issuedReset is a ResetLink that is valid now, with what is needed to use it.
type issuedReset struct {
	ResetLink
	person    records.Person
	orgNames  []string
	needsCode bool // the person has a second factor, which the link leaves in place
}

func (r *Service) viewIssuedReset(ctx context.Context, code secret.String) (issuedReset, error) {
	return store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) (issuedReset, error) {
		return r.readIssuedReset(ctx, tx, code)
	})
}

// readIssuedReset returns errBadReset if no administrator's link has the code.
func (r *Service) readIssuedReset(ctx context.Context, tx *store.Tx, code secret.String) (x issuedReset, err error) {
	const q = `SELECT ` + resetLinkColumns + ` FROM reset_link WHERE code_hash = $1 AND expires_at > $2`
	x.ResetLink, err = iam.One[ResetLink](tx.QueryRowContext(ctx, q, r.resetLinkHash(code), r.core.Now().UnixMicro()), errBadReset)
	if err != nil {
		return x, err
	}
	x.person, err = r.checkResetLink(ctx, tx, x.ResetLink)
	if err != nil {
		if slices.Contains([]errs.Code{errs.Denied, errs.NotFound, errs.Conflict}, errs.CodeOf(err)) {
			return x, errStaleResetLink
		}
		return x, err
	}
	hasFactor, err := records.HasFactor(ctx, tx, x.Person)
	if err != nil {
		return x, err
	}
	x.needsCode = hasFactor && !x.SecondFactor
	x.orgNames, err = orgNames(ctx, tx, x.Person)
	return x, err
}

// check reports the missing and the superfluous fields of the request.
func (x issuedReset) check(in Reset) error {
	if !x.Password {
		if in.Password.Reveal() != "" {
			return errs.E(errs.Invalid, "password must be empty, since this link resets only the second factor; use keepmq me reset --second-factor")
		}
		return nil
	}
	if x.needsCode && in.Code.Reveal() == "" {
		return ErrSecondFactor
	}
	return password.Strong(in.Password, append(x.orgNames, x.person.Name, x.person.Email, in.Email)...)
}

// useIssuedReset is ResetPassword for a link that an administrator issued.
func (r *Service) useIssuedReset(ctx context.Context, x issuedReset, in Reset, address, userAgent string) error {
	if err := x.check(in); err != nil {
		return err
	}
	guess := try{"reset of " + x.Person, TriesEvery, TriesBurst}
	if d := r.tries.take(r.core.Now(), guess); d > 0 {
		return tooMany(d)
	}
	var hash string
	var err error
	if x.Password {
		hash, err = password.Hash(ctx, in.Password)
		if err != nil {
			return iam.Outage.Wrap(err)
		}
	}
	a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: x.Person}, Address: address}
	err = r.core.ChangeMany(store.ForAll(ctx), a, func(tx *store.Tx) ([]iam.Effect, error) {
		return r.applyIssuedReset(ctx, tx, a, in, hash, userAgent)
	})
	if !errors.Is(err, errBadFactor) {
		r.tries.back(r.core.Now(), guess)
	}
	return err
}

// applyIssuedReset uses up the link. hash is that of the new password, if the link sets one.
func (r *Service) applyIssuedReset(ctx context.Context, tx *store.Tx, a iam.Actor, in Reset, hash, userAgent string) ([]iam.Effect, error) {
	x, err := r.readIssuedReset(ctx, tx, in.Link) // rights may have changed while the password was hashed
	if err != nil {
		return nil, err
	}
	res, err := tx.ExecContext(ctx, `DELETE FROM reset_link WHERE person = $1 AND id = $2`, x.Person, x.ID)
	if err := store.Found(res, err, errBadReset); err != nil {
		return nil, err
	}
	if x.needsCode {
		how, err := r.takeFactor(ctx, tx, x.Person, in.Code, errBadFactor)
		if err != nil {
			return nil, err
		}
		if err := r.tellRecovery(ctx, tx, a, how); err != nil {
			return nil, err
		}
	}
	if x.Password {
		if err := r.setResetPassword(ctx, tx, x, hash, in.Email); err != nil {
			return nil, err
		}
	}
	if x.SecondFactor {
		if err := deleteAllFactors(ctx, tx, x.Person); err != nil {
			return nil, err
		}
	}
	// The person may need the link because they cannot read the e-mail that would confirm this device.
	if err := r.noteKnown(ctx, tx, x.Person, a.Address, userAgent); err != nil {
		return nil, err
	}
	used := iam.Effect{Action: "reset-link.use", Target: x.Person, Detail: x.detail()}
	if err := EndOthers(ctx, r, tx, a, &used); err != nil {
		return nil, err
	}
	notice := Notice{
		Subject: "Your account was reset",
		Text:    "A link from an administrator was used to reset your " + x.String() + ". You are signed out everywhere.",
		program: userAgent,
	}
	if err := Tell(ctx, r, tx, x.person, a, notice); err != nil {
		return nil, err
	}
	inOrgs, err := effectsInOrgs(ctx, tx, used.Action, x.ResetLink)
	return append(inOrgs, used), err
}

// setResetPassword stores the new password, and the address to go with it if the account has none.
func (r *Service) setResetPassword(ctx context.Context, tx *store.Tx, x issuedReset, hash, email string) error {
	var orgResetAt time.Time
	if x.org != "" {
		orgResetAt = r.core.Now()
	}
	const q = `UPDATE person SET password = $2, org_reset_at = $3 WHERE id = $1`
	if err := store.Exec(ctx, tx, q, x.Person, hash, store.MicrosOrZero(orgResetAt)); err != nil {
		return fmt.Errorf("set password: %w", err)
	}
	if x.person.Email == "" {
		return r.setMissingAddress(ctx, tx, x.person, email)
	}
	if email != "" && !strings.EqualFold(strings.TrimSpace(email), x.person.Email) {
		return errs.E(errs.Invalid, "email cannot be changed with this link; you sign in as %s", x.person.Email)
	}
	return nil
}

// setMissingAddress gives p, who has no address, one to sign in with. An address that p has yet to confirm will do.
func (r *Service) setMissingAddress(ctx context.Context, tx *store.Tx, p records.Person, email string) error {
	if email == "" {
		pending, err := readPendingHash(ctx, tx, p.ID)
		if err != nil || pending != "" {
			return err
		}
		return errs.E(errs.Invalid, "email is needed, since this account has no address to sign in with; use keepmq me reset --email ADDRESS")
	}
	email, err := normalEmail(email)
	if err != nil {
		return err
	}
	if !r.core.Post.Ready() {
		p.Email, p.Confirmed = email, false
		return updatePerson(ctx, tx, p)
	}
	if d := r.tries.take(r.core.Now(), try{"code to " + email, toAddressEvery, toAddressBurst}); d > 0 {
		return tooMany(d)
	}
	return r.askAddress(ctx, tx, p.ID, email)
}

func deleteAllFactors(ctx context.Context, tx *store.Tx, person string) error {
	for _, table := range []string{"person_totp", "person_passkey", "person_recovery"} {
		if err := store.Exec(ctx, tx, `DELETE FROM `+table+` WHERE person = $1`, person); err != nil {
			return fmt.Errorf("delete second factors: %w", err)
		}
	}
	return nil
}
