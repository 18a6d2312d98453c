package oauth

import (
	"context"
	"crypto/subtle"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxSignInApps = 100
	maxRedirects  = 10
)

// A SignInApp is an application of an organisation that people sign in to: it gets
// access tokens with which it works in their name, for what they have approved.
type SignInApp struct {
	Org         auth.OrgID
	ID          string
	Name        string   // for people; its ID when empty
	Redirects   []string // where a browser may be sent back to
	Permissions []string // what it may be approved for at most
	Disabled    bool
	Created     time.Time
}

const signInAppColumns = `org, id, name, redirects, permissions, disabled, created_at`

// ScanRow reads the value from a database row.
func (x *SignInApp) ScanRow(row store.Scanner) error {
	var redirects, permissions string
	err := row.Scan(&x.Org, &x.ID, &x.Name, &redirects, &permissions, &x.Disabled, store.UnixTime(&x.Created))
	x.Redirects, x.Permissions = strings.Fields(redirects), strings.Fields(permissions)
	return err
}

// ClientID returns the name by which OAuth knows the application.
func (x SignInApp) ClientID() string { return string(x.Org) + "." + x.ID }

func noSignInApp(id string) error {
	return errs.E(errs.NotFound, "sign-in application %q not found", iam.Clip(id))
}

// check checks x and fills in what has a default.
func (x *SignInApp) check() error {
	var bad iam.Mistakes
	bad.Add(auth.CheckName("id", x.ID))
	if x.Name == "" {
		x.Name = x.ID
	}
	bad.Add(iam.CheckText("name", x.Name, 100))
	scope, err := rbac.Parse(x.Permissions)
	bad.Add(err)
	if err == nil && scope == 0 {
		bad.Add(errs.E(errs.Invalid, "permissions must list what the application may do on a person's behalf"))
	}
	x.Permissions = scope.Names()
	if len(x.Redirects) == 0 || len(x.Redirects) > maxRedirects {
		bad.Add(errs.E(errs.Invalid, "redirects must be 1 to %d, are %d", maxRedirects, len(x.Redirects)))
	}
	for _, s := range x.Redirects {
		bad.Add(checkRedirect(s))
	}
	return bad.Err()
}

// checkRedirect checks an address that a browser may be sent back to: one of TLS, or
// one of the person's own computer, where a program listens for it (RFC 8252 §7.3).
func checkRedirect(s string) error {
	u, err := url.Parse(s)
	if err != nil || len(s) > 500 || strings.ContainsAny(s, " #\"<>\\") || iam.CheckIdentifier("redirect", s, 500) != nil || u.Host == "" || u.User != nil || u.Hostname() == "" ||
		u.Scheme != "https" && (u.Scheme != "http" || !ownComputer(u)) {
		return errs.E(errs.Invalid, "redirects: %q must begin with https://, or with http://127.0.0.1 or http://[::1] for a program on the person's own computer, and have no fragment", iam.Clip(s))
	}
	return nil
}

func ownComputer(u *url.URL) bool {
	a, err := netip.ParseAddr(u.Hostname())
	return err == nil && a.IsLoopback()
}

// mayRedirect reports whether a browser may be sent to s: to the letter what was
// registered, but for the port on the person's own computer, which is whatever was
// free there.
func (x SignInApp) mayRedirect(s string) bool {
	if checkRedirect(s) != nil {
		return false
	}
	for _, one := range x.Redirects {
		if one == s {
			return true
		}
		got, err := url.Parse(s)
		want, err2 := url.Parse(one)
		if err != nil || err2 != nil || want.Scheme != "http" || !ownComputer(want) {
			continue
		}
		if port := got.Port(); port != "" {
			want.Host = net.JoinHostPort(want.Hostname(), port)
		}
		if want.String() == s {
			return true
		}
	}
	return false
}

func (x SignInApp) detail() map[string]any {
	return map[string]any{"name": x.Name, "redirects": strings.Join(x.Redirects, " "), "permissions": strings.Join(x.Permissions, " "), "disabled": x.Disabled}
}

// PutSignInApp makes an application that people sign in to, or changes the one of
// that name. If it may do less afterwards, or is disabled, who signed in to it does
// so again.
func (r *Service) PutSignInApp(ctx context.Context, a iam.Actor, x SignInApp) (SignInApp, error) {
	ctx, _, err := r.access.Permit(ctx, a, x.Org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return SignInApp{}, err
	}
	if err := x.check(); err != nil {
		return SignInApp{}, err
	}
	err = r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: x.Org, Action: "sign-in-app.create", Target: x.ID, Detail: x.detail()}
		old, err := readSignInApp(ctx, tx, x.Org, x.ID)
		x.Created = r.core.Now()
		switch {
		case err == nil:
			e.Action, x.Created, e.Detail["before"] = "sign-in-app.update", old.Created, old.detail()
			if x.Disabled || !rbac.Stored(strings.Join(x.Permissions, " ")).Covers(rbac.Stored(strings.Join(old.Permissions, " "))) {
				if err := endAppSessions(ctx, tx, old, &e); err != nil {
					return e, err
				}
			}
		case errs.CodeOf(err) != errs.NotFound:
			return e, err
		default:
			if err := iam.CheckRoom(ctx, tx, x.Org, "sign_in_app", maxSignInApps); err != nil {
				return e, err
			}
		}
		const q = `INSERT INTO sign_in_app (` + signInAppColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7)
			ON CONFLICT (org, id) DO UPDATE SET name = excluded.name, redirects = excluded.redirects, permissions = excluded.permissions, disabled = excluded.disabled`
		_, err = tx.ExecContext(ctx, q, x.Org, x.ID, x.Name, strings.Join(x.Redirects, " "),
			strings.Join(x.Permissions, " "), x.Disabled, x.Created.UnixMicro())
		return e, errs.While("write sign-in application", err)
	})
	if err != nil {
		return SignInApp{}, err
	}
	return x, nil
}

// endAppSessions ends all that x does in anybody's name.
func endAppSessions(ctx context.Context, tx *store.Tx, x SignInApp, e *iam.Effect) error {
	if err := access.AffectHolders(ctx, tx, x.Org, e); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, `DELETE FROM person_session WHERE within = $1 AND app = $2`, x.Org, x.ID)
	return errs.While("end sessions", err)
}

func readSignInApp(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (SignInApp, error) {
	const q = `SELECT ` + signInAppColumns + ` FROM sign_in_app WHERE org = $1 AND id = $2`
	return iam.One[SignInApp](tx.QueryRowContext(ctx, q, org, id), noSignInApp(id))
}

// SignInApps lists the applications that people sign in to.
func (r *Service) SignInApps(ctx context.Context, a iam.Actor, org auth.OrgID) ([]SignInApp, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerRead, rbac.Shared)
	if err != nil {
		return nil, err
	}
	return iam.List[SignInApp](ctx, r.core, `SELECT `+signInAppColumns+` FROM sign_in_app WHERE org = $1 ORDER BY id`, org)
}

// DeleteSignInApp deletes such an application, and ends all that it does in
// anybody's name.
func (r *Service) DeleteSignInApp(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "sign-in-app.delete", Target: id}
		x, err := readSignInApp(ctx, tx, org, id)
		if err == nil {
			err = endAppSessions(ctx, tx, x, &e)
		}
		if err != nil {
			return e, err
		}
		_, err = tx.ExecContext(ctx, `DELETE FROM sign_in_app WHERE org = $1 AND id = $2`, org, id)
		return e, errs.While("delete sign-in application", err)
	})
}

// appOf returns the application that OAuth knows as clientID, if it is in use.
func (r *Service) appOf(ctx context.Context, clientID string) (SignInApp, error) {
	name, id, _ := strings.Cut(clientID, ".")
	org, err := auth.ParseOrgID(name)
	if err != nil {
		return SignInApp{}, errClient
	}
	var x SignInApp
	err = r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		o, err := records.ReadOrg(ctx, tx, org)
		if err == nil {
			x, err = readSignInApp(ctx, tx, org, id)
		}
		if err != nil && errs.CodeOf(err) == errs.NotFound || err == nil && (o.Disabled || x.Disabled) {
			return errClient
		}
		return err
	})
	return x, err
}

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// SetSignInAppDisabled disables or enables an application that people sign in to.
func (r *Service) SetSignInAppDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	all, err := r.SignInApps(ctx, a, org)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(x SignInApp) bool { return x.ID == id })
	if i < 0 {
		return noSignInApp(id)
	}
	all[i].Disabled = disabled
	_, err = r.PutSignInApp(ctx, a, all[i])
	return err
}
