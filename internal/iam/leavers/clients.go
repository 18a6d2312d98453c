package leavers

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A member may have created a whole fleet, so all device tokens that they know are one belonging, and so are the passwords of
// MQTT users. Nobody could read so many new tokens from one answer. So they are only ended, and each client is rotated later.

// namedClients is how many clients such a belonging names.
const namedClients = 5

// A knownToken is a valid token of a device or an MQTT user that was shown to a member.
type knownToken struct {
	holder     auth.Principal
	member     string
	isPrevious bool // they know only the token that an overlap keeps valid
}

// A tokenFinder lists the tokens that were shown to one of owners.
type tokenFinder func(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]knownToken, error)

func (r *Service) deviceTokens() *access.Handler {
	return r.clientTokens("device-tokens", r.knownDeviceTokens, rbac.DeviceRead, rbac.DeviceCredential)
}

func (r *Service) userPasswords() *access.Handler {
	return r.clientTokens("user-passwords", r.knownUserPasswords, rbac.UserRead, rbac.UserWrite)
}

func (r *Service) clientTokens(kind string, find tokenFinder, read, write rbac.Permission) *access.Handler {
	list := func(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
		known, err := find(ctx, tx, org, owners)
		return foldTokens(kind, known), err
	}
	end := func(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
		owners, err := access.OwnersOf(ctx, tx, e.Org, b.SeenBy)
		if err != nil {
			return secret.String{}, err
		}
		known, err := find(ctx, tx, e.Org, owners)
		if err != nil {
			return secret.String{}, err
		}
		return secret.String{}, r.endTokens(ctx, tx, known, e)
	}
	return &access.Handler{Read: rbac.Of(read), Write: rbac.Of(write), ListSeen: list, Renew: end}
}

// foldTokens returns one belonging for each member who knows some of the tokens.
func foldTokens(kind string, known []knownToken) []access.Belonging {
	names := map[string][]string{}
	for _, t := range known {
		names[t.member] = append(names[t.member], t.holder.ID)
	}
	var all []access.Belonging
	for _, member := range slices.Sorted(maps.Keys(names)) {
		all = append(all, access.Belonging{Kind: kind, ID: "all", Name: nameSome(names[member], namedClients), Owner: access.People(member)[0],
			Seen: true, SeenBy: member, Secret: true, InDevices: true, Note: "they were shown these; once ended, each client stays out until it is rotated"})
	}
	return all
}

func nameSome(names []string, most int) string {
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

func (r *Service) endTokens(ctx context.Context, tx *store.Tx, known []knownToken, e *iam.Effect) error {
	names := make([]string, len(known))
	for i, t := range known {
		names[i] = t.holder.ID
		var err error
		if t.isPrevious {
			err = records.EndPreviousToken(ctx, tx, t.holder)
		} else {
			err = credentials.EndTokens(ctx, r.credentials, tx, t.holder, new(iam.Effect))
		}
		if err != nil {
			return err
		}
		e.Affected = append(e.Affected, t.holder)
	}
	if len(known) > iam.MaxLimit {
		e.Affected, e.Everyone = nil, true
	}
	e.Action, e.Target = "credential.end", string(e.Org)
	e.Detail = map[string]any{"count": len(known), "holders": nameSome(names, 100)}
	return nil
}

// match returns the knownToken of a holder, if there is one. shownTo has who got each of its tokens, the latest first.
func match(holder auth.Principal, shownTo []auth.Principal, hasOverlap bool, owners access.Owners) []knownToken {
	switch {
	case len(shownTo) > 0 && owners.Has(shownTo[0]):
		return []knownToken{{holder: holder, member: owners.MemberOf(shownTo[0])}}
	case len(shownTo) > 1 && hasOverlap && owners.Has(shownTo[1]):
		return []knownToken{{holder: holder, member: owners.MemberOf(shownTo[1]), isPrevious: true}}
	}
	return nil
}

func (r *Service) knownDeviceTokens(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]knownToken, error) {
	rotatedBy, err := audit.ActorsByTarget(ctx, tx, org, "device.rotate", "device.rotate")
	if err != nil {
		return nil, err
	}
	var known []knownToken
	add := func(row *sql.Rows) error {
		var name, class string
		var t records.TokenOrigin
		if err := row.Scan(append([]any{&name, &class}, t.Fields()...)...); err != nil {
			return err
		}
		holder := auth.Principal{Org: org, Kind: records.KindOf(class), ID: name}
		known = append(known, match(holder, t.ShownTo(rotatedBy[audit.TargetKey(tx, name)]), t.HasOverlap(r.core.Now()), owners)...)
		return nil
	}
	const q = `SELECT d.type || ':' || d.id, t.class, ` + records.TokenOriginColumns + `
		FROM device d JOIN device_type t ON t.org = d.org AND t.id = d.type WHERE d.org = $1 ORDER BY d.type, d.id`
	err = store.Each(ctx, tx, add, q, org)
	return known, errs.While("list devices' tokens", err)
}

func (r *Service) knownUserPasswords(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]knownToken, error) {
	setBy, err := audit.ActorsByTarget(ctx, tx, org, "user.create", "user.rotate")
	if err != nil {
		return nil, err
	}
	var known []knownToken
	add := func(row *sql.Rows) error {
		holder := auth.Principal{Org: org, Kind: auth.User}
		var hasOverlap bool
		if err := row.Scan(&holder.ID, &hasOverlap); err != nil {
			return err
		}
		var shownTo []auth.Principal
		for _, actor := range setBy[audit.TargetKey(tx, holder.ID)] {
			shownTo = append(shownTo, records.ParseLogged(actor))
		}
		known = append(known, match(holder, shownTo, hasOverlap, owners)...)
		return nil
	}
	const q = `SELECT name, old_hash IS NOT NULL AND old_until > $2 FROM mqtt_user WHERE org = $1 ORDER BY name`
	err = store.Each(ctx, tx, add, q, org, r.core.Now().UnixMicro())
	return known, errs.While("list users' passwords", err)
}
