package devices

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A GroupUse is one way in which access or settings depend on a group. No device may join such a group because of data that it reports.
type GroupUse struct {
	// Noun is empty for the use of a resource.Dependent, which is named through its declared reference.
	Noun string
	// Query selects the name of each such thing for the group $2 of the organisation $1, or an empty text.
	Query string
	// Read is the permission needed to see the names.
	Read rbac.Permission
}

const fromHolders = ` FROM resource_group_holder h WHERE h.org = $1 AND h.group_id = $2 AND h.kind = `

// memberUse selects the ids of people, because their names are sealed.
var memberUse = GroupUse{"member", `SELECT h.holder` + fromHolders + `5`, rbac.MemberRead}

// ownGroupUses are the uses of groups within iam.
var ownGroupUses = []GroupUse{
	memberUse,
	{"team", `SELECT h.holder` + fromHolders + `64`, rbac.MemberRead},
	{"service account", `SELECT h.holder` + fromHolders + `8`, rbac.ApplicationRead},
	{"API key", `SELECT COALESCE((SELECT NULLIF(a.name, '') FROM application a WHERE a.org = h.org AND a.key = h.holder), h.holder)` +
		fromHolders + `3`, rbac.ApplicationRead},
	{Noun: "gateway credential", Query: `SELECT '' FROM gateway_credential_group WHERE org = $1 AND group_id = $2`},
	{Noun: "invitation", Query: `SELECT '' FROM invitation
		WHERE org = $1 AND replace(' ' || group_ids || ' ', ' ' || $2 || ' ', '') <> ' ' || group_ids || ' '`},
}

// AddGroupUse adds a use of another package. Call it before the Service is used.
func (r *Service) AddGroupUse(use GroupUse) { r.groupUses = append(r.groupUses, use) }

// isUsed reports whether access or settings depend on a group.
func (r *Service) isUsed(ctx context.Context, tx *store.Tx, org auth.OrgID, group string) (bool, error) {
	var queries []string
	for _, use := range slices.Concat(ownGroupUses, r.groupUses) {
		queries = append(queries, use.Query)
	}
	used, err := store.Value[bool](ctx, tx, `SELECT EXISTS (`+strings.Join(queries, " UNION ALL ")+`)`, org, group)
	return used, errs.While("look for the uses of a group", err)
}

// inUse returns the moves of those groups on which access or settings depend.
func (r *Service) inUse(ctx context.Context, tx *store.Tx, org auth.OrgID, moves []groupMove) ([]groupMove, error) {
	var used []groupMove
	for _, m := range moves {
		isUsed, err := r.isUsed(ctx, tx, org, m.group)
		if err != nil {
			return nil, err
		}
		if isUsed {
			used = append(used, m)
		}
	}
	return used, nil
}

// usersOf says who and what depends on a group, as in `team "fitters"`. Items that the caller may not read are only counted.
func (r *Service) usersOf(ctx context.Context, tx *store.Tx, a iam.Actor, g records.Group, allowed rbac.Set) ([]string, error) {
	var users resource.Sentences
	for _, use := range slices.Concat(ownGroupUses, r.groupUses) {
		if use.Noun == "" {
			continue
		}
		names, err := store.Column[string](ctx, tx, use.Query+` ORDER BY 1`, g.Org, g.ID)
		if err != nil {
			return nil, fmt.Errorf("list the uses of a group: %w", err)
		}
		var unnamed int64
		for i, name := range names {
			if name == "" || i >= MaxExamples || !allowed.Has(use.Read) {
				unnamed++
				continue
			}
			if use == memberUse {
				name, err = personName(ctx, tx, name)
				if err != nil {
					return nil, err
				}
			}
			users = append(users, use.Noun+" "+safetext.Quote(name))
		}
		users.Add(unnamed, use.Noun, "%s")
	}
	dependents, err := r.access.References().Dependents(ctx, tx, groupRemoval(g.Org, g.ID))
	if err != nil {
		return nil, err
	}
	return append(users, access.NameDependents(a, allowed, dependents, MaxExamples)...), nil
}

func personName(ctx context.Context, tx *store.Tx, id string) (string, error) {
	stored, err := store.Value[string](ctx, tx, `SELECT name FROM person WHERE id = $1`, id)
	if err != nil {
		return "", fmt.Errorf("read the name of a member: %w", err)
	}
	return sealed.PersonName.Open(ctx, tx, stored, id)
}
