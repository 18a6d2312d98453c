package records

import (
	"context"
	"database/sql"
	"time"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// These functions answer the queries of other areas, inside those areas' own transactions.

func exists(ctx context.Context, tx *store.Tx, query string, args ...any) (bool, error) {
	return store.Value[bool](ctx, tx, `SELECT EXISTS (`+query+`)`, args...)
}

// OrgIDs returns the ids of all organisations.
func OrgIDs(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Column[string](ctx, tx, AllOrgs)
}

// OrgExists reports whether there is an organisation with this id.
func OrgExists(ctx context.Context, tx *store.Tx, org auth.OrgID) (bool, error) {
	return exists(ctx, tx, `SELECT 1`+FromOrg, org)
}

// OrgName returns an organisation's name, or sql.ErrNoRows.
func OrgName(ctx context.Context, tx *store.Tx, org auth.OrgID) (string, error) {
	return store.Value[string](ctx, tx, `SELECT name`+FromOrg, org)
}

// FirstOrg returns the organisation that the installation began with, or sql.ErrNoRows.
func FirstOrg(ctx context.Context, tx *store.Tx) (auth.OrgID, error) {
	return store.Value[auth.OrgID](ctx, tx, `SELECT org FROM installation`)
}

// RetiredOrgs returns the ids of the organisations that were deleted, sorted.
func RetiredOrgs(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Column[string](ctx, tx, `SELECT id FROM retired_org ORDER BY id`)
}

// OrgRetired reports whether an organisation with this id was deleted, or is being deleted.
func OrgRetired(ctx context.Context, tx *store.Tx, org auth.OrgID) (bool, error) {
	const q = `SELECT EXISTS (SELECT 1 FROM retired_org WHERE id = $1) OR EXISTS (SELECT 1 FROM org WHERE id = $1 AND deleting)`
	return store.Value[bool](ctx, tx, q, org)
}

// RetireOrg records that an organisation was deleted, so that its id is never used again.
func RetireOrg(ctx context.Context, tx *store.Tx, org auth.OrgID, at time.Time) error {
	return store.Exec(ctx, tx, `INSERT INTO retired_org (id, deleted_at) VALUES ($1, $2) ON CONFLICT DO NOTHING`, org, at.UnixMicro())
}

// IsApplicationName reports whether an API key of the organisation has this name.
func IsApplicationName(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM application WHERE org = $1 AND name = $2 LIMIT 1`, org, name)
}

// TypeExists reports whether the organisation has this device type.
func TypeExists(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM device_type WHERE org = $1 AND id = $2`, org, typ)
}

// DeviceExists reports whether the organisation has this device.
func DeviceExists(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string) (bool, error) {
	return exists(ctx, tx, `SELECT 1`+FromDevice, org, typ, id)
}

// GroupExists reports whether the organisation has a row for this group.
func GroupExists(ctx context.Context, tx *store.Tx, org auth.OrgID, group string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM resource_group WHERE org = $1 AND id = $2`, org, group)
}

// DeviceMatches reports whether a device exists, has the type and is in the group; "" stands
// for any. A type or group created after asOf is not the one meant, and matches nothing.
func DeviceMatches(ctx context.Context, tx *store.Tx, device auth.Principal, wantType, group string, asOf time.Time) (bool, error) {
	const q = `SELECT 1` + FromDevice + `AND ($4 = '' OR EXISTS (
		SELECT 1 FROM device_type t WHERE t.org = $1 AND t.id = d.type AND t.id = $4 AND t.created_at <= $6)) AND ($5 = '' OR EXISTS (
		SELECT 1 FROM resource_group_device m JOIN resource_group g ON g.org = m.org AND g.id = m.group_id
		WHERE m.org = $1 AND m.group_id = $5 AND m.type = d.type AND m.device = d.id AND g.created_at <= $6 AND g.state <> 'deleting'))`
	typ, id := device.TypeAndID()
	return exists(ctx, tx, q, device.Org, typ, id, wantType, group, asOf.UnixMicro())
}

// PersonName returns a person's name, or sql.ErrNoRows.
func PersonName(ctx context.Context, tx *store.Tx, person string) (string, error) {
	var name string
	err := sealed.QueryRow(ctx, tx, `SELECT name FROM person WHERE id = $1`, person).Scan(sealed.PersonName.Into(&name, person))
	return name, err
}

// OrgsOfPerson returns the first organisations, by id, of which a person is a member.
func OrgsOfPerson(ctx context.Context, tx *store.Tx, person string, limit int) ([]auth.OrgID, error) {
	return store.Column[auth.OrgID](ctx, tx, `SELECT org FROM member WHERE person = $1 ORDER BY org LIMIT $2`, person, limit)
}

// MemberEmail returns the confirmed address of an enabled person who is a member of org,
// or an administrator if org is "". It reports whether there is such a person.
func MemberEmail(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (string, bool, error) {
	const q = `SELECT 1 FROM person WHERE id = $1 AND NOT disabled
		AND (admin AND $2 = '' OR EXISTS (SELECT 1 FROM member WHERE org = $2 AND person = $1))`
	found, err := exists(ctx, tx, q, person, org)
	if err != nil || !found {
		return "", false, err
	}
	p, err := ReadPerson(ctx, tx, person)
	if err != nil {
		return "", false, err
	}
	email, err := ConfirmedEmail(ctx, tx, org, p)
	return email, email != "", err
}

// TypeIDs returns the ids of an organisation's device types.
func TypeIDs(ctx context.Context, from store.Viewer, org auth.OrgID) ([]string, error) {
	return store.Column[string](ctx, from, `SELECT id FROM device_type WHERE org = $1`, org)
}

// OwnerEmails returns the owners of all organisations, each with their confirmed address or "".
func OwnerEmails(ctx context.Context, tx *store.Tx) (map[string]string, error) {
	const q = `SELECT person, MIN(org) FROM member WHERE role = $1 AND NOT disabled GROUP BY person`
	orgs := map[string]auth.OrgID{}
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var person string
		var org auth.OrgID
		err := rows.Scan(&person, &org)
		orgs[person] = org
		return err
	}, q, rbac.Owner)
	if err != nil {
		return nil, err
	}
	emails := map[string]string{}
	for person, org := range orgs {
		emails[person], _, err = MemberEmail(ctx, tx, org, person)
		if err != nil {
			return nil, err
		}
	}
	return emails, nil
}

// EnabledOwners selects the owners of the organisation $1 whose membership is not disabled.
const EnabledOwners = `SELECT person FROM member WHERE org = $1 AND role IN ('owner', 'PD_ADMIN_USER') AND NOT disabled`
