package records

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ReadDefaultOrg returns the organisation of user names without a prefix, or "".
// tx must be for all organisations.
func ReadDefaultOrg(ctx context.Context, tx *store.Tx) (auth.OrgID, error) {
	found, err := store.Column[auth.OrgID](ctx, tx, `SELECT o.id FROM installation i JOIN org o ON o.id = i.default_org`)
	if err != nil || len(found) == 0 {
		return "", errs.While("read default organisation", err)
	}
	return found[0], nil
}

// Named returns the clients that a name stands for in an organisation: the MQTT user with that name, or else up to two devices
// that have it as ID or TYPE:ID. It runs the same queries in every case, so that its timing does not reveal which names exist.
func Named(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) ([]auth.Principal, error) {
	isUser, err := UserExists(ctx, tx, org, name)
	if err != nil {
		return nil, errs.While("look for user", err)
	}
	typ, id, _ := strings.Cut(name, ":")
	type row struct{ typ, id, class string }
	const q = `SELECT type, id, class FROM device WHERE org = $1 AND id = $2
		UNION ALL SELECT type, id, class FROM device WHERE org = $1 AND type = $3 AND id = $4 LIMIT 2`
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.typ, &r.id, &r.class} }, q, org, name, typ, id)
	if err != nil {
		return nil, errs.While("look for device", err)
	}
	if isUser {
		return []auth.Principal{{Org: org, Kind: auth.User, ID: name}}, nil
	}
	var all []auth.Principal
	for _, r := range rows {
		all = append(all, auth.Principal{Org: org, Kind: KindOf(r.class), ID: r.typ + ":" + r.id})
	}
	return all, nil
}
