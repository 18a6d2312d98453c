package loginservice

import (
	"context"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// permitChange checks that the actor may decide who logs in. A service can admit any name with any rights, so
// the actor also needs the permission to create MQTT users.
func (r *Service) permitChange(ctx context.Context, a iam.Actor, org auth.OrgID) (context.Context, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return ctx, err
	}
	return ctx, r.access.May(ctx, a, org, rbac.UserWrite, rbac.WholeOrg)
}

// Create gives an organisation its login service. It does not call the service.
func (r *Service) Create(ctx context.Context, a iam.Actor, org auth.OrgID, name string, c Change) error {
	ctx, err := r.permitChange(ctx, a, org)
	if err != nil {
		return err
	}
	if err := auth.CheckName("name", name); err != nil {
		return err
	}
	if strings.Trim(name, ".") == "" {
		return errs.E(errs.Invalid, "name must have a letter or a digit")
	}
	uid := tokens.NewUID()
	e, err := r.nextVersion(ctx, Endpoint{org: org, name: name, uid: uid, created: r.core.Now()}, c)
	if err != nil {
		return err
	}
	return r.core.ChangeMany(ctx, a, func(tx *store.Tx) ([]iam.Effect, error) {
		effects := e.effects("login-service.create")
		if err := e.insert(ctx, tx); err != nil {
			return nil, err
		}
		return effects, records.UseOwnTopics(ctx, tx, &effects[0])
	})
}

func (e *Endpoint) insert(ctx context.Context, tx *store.Tx) error {
	if _, err := records.ReadOrg(ctx, tx, e.org); err != nil {
		return err
	}
	taken, err := store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM issuer WHERE org = $1 AND name = $2)`, e.org, e.name)
	if err != nil {
		return errs.While("look for issuer", err)
	}
	if taken { // their clients would have the same principals
		return errs.E(errs.Conflict, "name %q is that of a token issuer; choose another", e.name)
	}
	const q = `INSERT INTO login_service (` + endpointColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $7)`
	err = store.Exec(ctx, tx, q, e.org, e.name, e.uid, e.version, e.disabled, e.sealed, e.created.UnixMicro())
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "an organisation may have one login service; change or delete the present one")
	}
	return errs.While("insert login service", err)
}

// Update changes a login service. The clients that depend on it are disconnected, and must log in again.
func (r *Service) Update(ctx context.Context, a iam.Actor, org auth.OrgID, name string, c Change) error {
	ctx, err := r.permitChange(ctx, a, org)
	if err != nil {
		return err
	}
	before, err := r.named(ctx, org, name)
	if err != nil {
		return err
	}
	e, err := r.nextVersion(ctx, *before, c)
	if err != nil {
		return err
	}
	if e.settings == before.settings && e.disabled == before.disabled {
		return nil
	}
	return r.core.ChangeMany(ctx, a, func(tx *store.Tx) ([]iam.Effect, error) {
		const q = `UPDATE login_service SET version = $4, disabled = $5, settings = $6, changed_at = $7
			WHERE org = $1 AND uid = $2 AND version = $3`
		res, err := tx.ExecContext(ctx, q, org, e.uid, before.version, e.version, e.disabled, e.sealed, e.changed.UnixMicro())
		overtaken := errs.E(errs.Conflict, "somebody has changed the login service meanwhile; look at it, and try again")
		if e.disabled {
			tx.Raise(store.Urgent) // cutting its clients off must work on a full disk
		}
		did := e.effects("login-service.update")
		did[0].Detail[access.Readdressed] = e.settings.URL != before.settings.URL
		return did, store.Found(res, err, overtaken)
	})
}

// nextVersion returns e with a change, checked and sealed.
func (r *Service) nextVersion(ctx context.Context, e Endpoint, c Change) (*Endpoint, error) {
	settings, err := c.applyTo(e.settings)
	if err != nil {
		return nil, err
	}
	e.settings, e.changed = settings, r.core.Now()
	e.version++
	set(&e.disabled, c.Disabled)
	if err := r.compile(&e); err != nil {
		return nil, err
	}
	if c.URL != nil {
		u, _ := url.Parse(*c.URL) // compile has checked it
		if err := r.cfg.CheckHost(&url.URL{Host: u.Host}); err != nil {
			return nil, errs.E(errs.Invalid, "url: %s", errs.Message(err))
		}
	}
	return &e, iam.Outage.Wrap(r.seal(ctx, &e))
}

// effects returns the audit records for storing e. Adopted users remain after the service is deleted, so
// allowing adoption has a record of its own, which an incident can trace.
func (e *Endpoint) effects(action string) []iam.Effect {
	s := e.settings
	stored := effectOn(e.org, e.name, action)
	stored.Detail = map[string]any{"url": s.shownURL(), "format": s.Format, "method": s.Method, "form": s.Form, "ca": s.CA != "",
		"headers": strings.Join(e.requests.HeaderNames(), " "), "refusals": s.Refusals,
		"adopt": s.Adopt, "disabled": e.disabled, "version": e.version}
	if !s.Adopt || e.disabled {
		return []iam.Effect{stored}
	}
	return []iam.Effect{stored, {Org: e.org, Action: "login-service.adoption", Target: e.name}}
}

// effectOn returns the effect of a change after which the clients of a service are checked again.
func effectOn(org auth.OrgID, name, action string) iam.Effect {
	affected := []auth.Principal{{Org: org}, {Org: org, Kind: auth.External, ID: name}}
	return iam.Effect{Org: org, Action: action, Target: name, Issuers: true, Affected: affected}
}

// Delete deletes a login service, and ends the connections and sessions that depend on it. Adopted users stay.
func (r *Service) Delete(ctx context.Context, a iam.Actor, org auth.OrgID, name string) error {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		res, err := tx.ExecContext(ctx, `DELETE FROM login_service WHERE org = $1 AND name = $2`, org, name)
		if err := store.Found(res, err, notFound(name)); err != nil {
			return iam.Effect{}, err
		}
		return effectOn(org, name, "login-service.delete"), records.HandOverDevices(ctx, tx, org, name)
	})
}
