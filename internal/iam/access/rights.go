package access

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// MayReceiveFrom checks that a may receive what one device sends.
func (r *Guard) MayReceiveFrom(ctx context.Context, a iam.Actor, org auth.OrgID, d records.DeviceName) error {
	_, err := r.Device(ctx, a, rbac.EventReceive, org, d.Type, d.ID)
	return err
}

// Holder returns what a holds in org, as it is now, and with an access token what
// of it that is for.
func (r *Guard) Holder(ctx context.Context, a iam.Actor, org auth.OrgID) (rbac.Holder, error) {
	h, err := r.holds(ctx, a, org)
	if a.Scoped {
		h.System, h.Administrator, h.Rights = false, false, h.Rights.Within(rbac.Rights{Set: a.Scope})
	}
	if a.Ceiling != nil {
		h = within(h, *a.Ceiling)
	}
	if a.Reach == nil || err != nil {
		return h, err
	}
	reach, err := r.RightsOfReach(ctx, org, a.Reach)
	return within(h, reach), err
}

// within returns h with only the rights that most has too.
func within(h rbac.Holder, most rbac.Held) rbac.Holder {
	own := h.Rights
	if h.System {
		h.Member, own = true, rbac.Held{{Set: rbac.All}}
	}
	h.System, h.Administrator, h.Rights = false, false, nil
	for _, part := range most {
		h.Rights = append(h.Rights, own.Within(part)...)
	}
	return h
}

// HasRights reports whether a can use at least one permission in org as a member. Administering the server does not count.
func (r *Guard) HasRights(ctx context.Context, a iam.Actor, org auth.OrgID) (bool, error) {
	h, err := r.Holder(ctx, a, org)
	if err != nil {
		return false, err
	}
	h.Administrator = false
	return rbac.Allow(h) != 0, nil
}

func (r *Guard) holds(ctx context.Context, a iam.Actor, org auth.OrgID) (rbac.Holder, error) {
	h := rbac.Holder{Administrator: a.Admin}
	switch a.Principal.Kind {
	case auth.System:
		return rbac.Holder{System: true}, nil
	case auth.Application:
		if org == "" || a.Principal.Org != org {
			return rbac.Holder{}, nil
		}
		app, err := r.Account(ctx, a.Principal, func(*Account) bool { return true })
		switch {
		case errors.Is(err, refusals.ErrNobody):
			return rbac.Holder{}, nil
		case err != nil:
			return h, iam.Outage.Wrap(err)
		}
		h.Member, h.Administrator, h.Rights = !app.Disabled, false, RightsIn(app.Parts)
		h.Withheld = app.given.Set &^ h.Rights.Set()
		if app.lapse != "" {
			h.Stopped = stoppedKey(app.lapse)
		}
		return h, nil
	case auth.Person:
	default:
		return rbac.Holder{}, nil
	}
	err := r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		o, err := records.ReadOrg(ctx, tx, org)
		if err != nil {
			return err
		}
		var m Membership
		m, err = r.Membership(ctx, tx, org, a.Principal.ID)
		m = ComesFrom(a, org, m)
		h.Member, h.Rights, h.Until = m.Holds, RightsIn(m.Parts), m.Until
		h.Unverified = m.Factor && !a.Verified
		if m.inactive != "" && a.Self() && !a.Unattended { // others read the errors of background work
			h.Stopped = inactiveMembership(org, m.inactive)
		}
		if o.Restoring {
			h.Restoring, h.Rights = true, nil
		}
		return err
	})
	return h, err
}

// A Membership is what somebody holds in an organisation, and until when.
type Membership struct {
	Holds  bool
	Parts  []profile.Part   // without the devices
	Until  time.Time        // zero: for good
	Factor bool             // the organisation asks for a second factor
	Makers []auth.Principal // who stands behind an API key
	// provider is the sign-in provider that it comes from: it holds in sessions that
	// came from it, and for API keys made in them.
	provider string
	// inactive is the state of a membership that exists and gives no access.
	inactive string
}

// inactiveMembership tells a member why their membership gives no access, and what would restore it.
func inactiveMembership(org auth.OrgID, state string) string {
	reason := "is suspended; one of its administrators can enable it"
	switch state {
	case records.MemberLapsed:
		reason = "has lapsed; sign in again through its single sign-on"
	case records.MemberExpired:
		reason = "has ended; one of its administrators can extend it"
	}
	return fmt.Sprintf("your membership of organisation %q %s", string(org), reason)
}

// Membership returns what a person holds in org now.
func (r *Guard) Membership(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (Membership, error) {
	m, err := records.ReadMemberRights(ctx, tx, org, person)
	switch {
	case errs.CodeOf(err) == errs.NotFound && err != nil:
		return r.supported(ctx, tx, org, person)
	case err != nil:
		return Membership{}, err
	case m.Disabled, !m.Expires.IsZero() && !r.core.Now().Before(m.Expires):
		return Membership{provider: m.Provider, inactive: m.State(r.core.Now())}, nil
	}
	held := Membership{Holds: true, provider: m.Provider, Until: m.Expires}
	if held.Parts, err = records.MemberParts(ctx, tx, m); err != nil {
		return Membership{}, err
	}
	err = tx.QueryRowContext(ctx, `SELECT second_factor FROM org WHERE id = $1`, org).Scan(&held.Factor)
	return held, errs.While("read organisation", err)
}

// KeyHolds returns what an API key may do now: what it was given, within the
// present rights of whoever made it. makers is how many may stand behind it.
func (r *Guard) KeyHolds(ctx context.Context, tx *store.Tx, p records.Application, makers int) (Membership, error) {
	rights, err := p.Own(ctx, tx)
	if err != nil {
		return Membership{}, err
	}
	var above Membership
	switch p.Maker.Kind {
	case auth.System:
		return Membership{Holds: true, Parts: []profile.Part{{Rights: rights}}}, nil
	case auth.Person:
		above, err = r.Membership(ctx, tx, p.Org, p.Maker.ID)
	case auth.Service:
		above, err = serviceHolds(ctx, tx, p.Org, p.Maker.ID)
	case auth.Application:
		var maker records.Application
		maker, err = records.ReadApplication(ctx, tx, p.Org, p.Maker.ID)
		switch {
		case err != nil && errs.CodeOf(err) == errs.NotFound, maker.Disabled, makers == 0:
			return Membership{}, nil
		case err == nil:
			above, err = r.KeyHolds(ctx, tx, maker, makers-1)
		}
	}
	if err != nil || !above.Holds {
		return Membership{}, err
	}
	above.Makers = append(above.Makers, p.Maker)
	above.Parts = partsWithin(above.Parts, rights)
	return above, nil
}

// RightsIn returns the rights in parts.
func RightsIn(parts []profile.Part) rbac.Held {
	var all rbac.Held
	for _, x := range parts {
		all = append(all, x.Rights)
	}
	return all
}

// partsWithin returns what of parts an API key with rights of its own has.
func partsWithin(parts []profile.Part, rights rbac.Rights) []profile.Part {
	var all []profile.Part
	for _, x := range parts {
		if m := rbac.Meet(rights, x.Rights); m.Set != 0 {
			from := ""
			if x.From != "" {
				from = "its role, as far as " + x.From + " of who made it goes"
			}
			all = append(all, profile.Part{Rights: m, From: from})
		}
	}
	return all
}

// AffectHolders adds everybody to e whose rights follow from roles, members,
// groups or makers: the API keys and the people of org, not its devices and users.
func AffectHolders(ctx context.Context, tx *store.Tx, org auth.OrgID, e *iam.Effect) error {
	const q = `SELECT 3, key FROM application WHERE org = $1 UNION ALL SELECT 5, person FROM member WHERE org = $1`
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var kind int64
		var id string
		if err := rows.Scan(&kind, &id); err != nil {
			return err
		}
		e.Affected = append(e.Affected, auth.Principal{Org: org, Kind: auth.Kind(kind), ID: id})
		return nil
	}, q, org)
	return errs.While("list holders", err)
}

// An AlertRecipient is a person who gets the alerts of an organisation by e-mail.
type AlertRecipient struct {
	Name    string // also with an error
	Email   string
	Org     records.Org
	Allowed rbac.Set // in the whole organisation
	Rights  rbac.Held
}

// AlertReader returns somebody who is to be told of the alerts of org by e-mail,
// if they may read some now and have confirmed their address. No session stands
// behind it: where org asks for a second factor, having one is enough.
func (r *Guard) AlertReader(ctx context.Context, org auth.OrgID, person string) (to AlertRecipient, err error) {
	ctx = iam.ForOrg(ctx, org)
	none := errs.E(errs.NotFound, "they may not read the alerts of this organisation, or have confirmed no address")
	err = r.core.View(ctx, func(tx *store.Tx) error {
		if to.Org, err = records.ReadOrg(ctx, tx, org); err != nil {
			return err
		}
		m, err := r.Membership(ctx, tx, org, person)
		if err != nil {
			return err
		}
		p, err := records.ReadPerson(ctx, tx, person)
		if err != nil {
			return err
		}
		factor, err := records.HasFactor(ctx, tx, person)
		if err != nil {
			return err
		}
		email, err := records.ConfirmedEmail(ctx, tx, org, p)
		if err != nil {
			return err
		}
		h := rbac.Holder{Member: m.Holds, Rights: RightsIn(m.Parts), Unverified: m.Factor && !factor}
		to.Name, to.Email, to.Allowed, to.Rights = p.Name, email, allowedForAll(h, to.Org), h.Rights
		if !rbac.Allow(h).Has(rbac.AlertRead) || email == "" {
			return none
		}
		return nil
	})
	if err != nil {
		return AlertRecipient{Name: to.Name}, err
	}
	// A recipient has no network address, so locks on addresses do not apply.
	recipient := LockedPrincipal(auth.Principal{Org: org, Kind: auth.Person, ID: person})
	return to, iam.Outage.Wrap(r.Unlocked(ctx, recipient))
}

// Allowed returns what a may do in org now, with some devices at least: a face offers
// nothing else. Whatever is done is checked by itself.
func (r *Guard) Allowed(ctx context.Context, a iam.Actor, org auth.OrgID) (rbac.Set, error) {
	h, err := r.Holder(ctx, a, org)
	return rbac.Allow(h), err
}

// Device returns one device to who may do p with it.
func (r *Guard) Device(ctx context.Context, a iam.Actor, p rbac.Permission, org auth.OrgID, typ, id string) (records.Device, error) {
	ctx, _, err := r.Permit(ctx, a, org, p, rbac.Device{Type: typ, ID: id})
	if err != nil {
		return records.Device{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (records.Device, error) {
		if _, err := records.ReadOrg(ctx, tx, org); err != nil {
			return records.Device{}, err
		}
		return records.ReadDevice(ctx, tx, org, typ, id)
	})
}

// IsAbout reports whether "kind:org:id", as logs have it, is who. A gateway may be
// called a device, as it is where its credentials are.
func IsAbout(logged string, who auth.Principal) bool {
	p := records.ParseLogged(logged)
	return p.ID == who.ID && (p.Kind == who.Kind || p.Kind == auth.Gateway && who.Kind == auth.Device)
}

// ComesFrom keeps what a provider gave to sessions that came from one of the organisation's providers,
// and those sessions to that organisation.
func ComesFrom(a iam.Actor, org auth.OrgID, m Membership) Membership {
	if a.Within != "" && a.Within != org || m.provider != "" && a.Provider == "" {
		return Membership{}
	}
	return m
}

// ErrUnverified shuts out who has not proved a second factor where one is needed.
var ErrUnverified = errs.E(errs.Denied, "this organisation requires a second factor: add one to your account, or verify it in this session")

// serviceHolds returns what the API keys of a service account may do at most now.
func serviceHolds(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Membership, error) {
	s, err := records.ReadService(ctx, tx, org, id)
	switch {
	case err != nil && errs.CodeOf(err) == errs.NotFound, err == nil && s.Disabled:
		return Membership{}, nil
	case err != nil:
		return Membership{}, err
	}
	rights, err := s.Rights(ctx, tx)
	return Membership{Holds: true, Parts: []profile.Part{{Rights: rights, From: fmt.Sprintf("the role %q of the service account %q", s.Role, s.ID)}}}, err
}
