package members

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The kinds of those who have a role.
const (
	HolderMember      = "member"
	HolderTeam        = "team"
	HolderInvitation  = "invitation"
	HolderService     = "service account"
	HolderApplication = "API key"
)

// A RoleHolder is somebody, or something, that has a role in an organisation.
type RoleHolder struct {
	Kind string
	ID   string
	Name string // for people to read; may be empty
}

func (x *RoleHolder) fields() []any { return []any{&x.Kind, &x.ID, &x.Name} }

// A RoleCount is how many of a kind have a role.
type RoleCount struct {
	Role, Kind string
	Count      int
}

// ScanRow reads the value from a database row.
func (x *RoleCount) ScanRow(row store.Scanner) error { return row.Scan(&x.Role, &x.Kind, &x.Count) }

// RoleHolders lists who has a role in an organisation, as far as a may see them. Of very
// many it returns the first.
func (r *Service) RoleHolders(ctx context.Context, a iam.Actor, org auth.OrgID, role string) ([]RoleHolder, error) {
	q := iam.Statement{Args: []any{org, role, iam.MaxLimit}}
	ctx, holders, err := r.holders(ctx, a, org, &q)
	if err != nil || holders == "" {
		return nil, err
	}
	var all []RoleHolder
	err = r.core.View(ctx, func(tx *store.Tx) (err error) {
		query := `SELECT kind, id, name FROM (` + holders + `) AS h WHERE role = $2 ORDER BY kind, id LIMIT $3`
		all, err = store.Collect(ctx, tx, (*RoleHolder).fields, query, q.Args...)
		for i := 0; i < len(all) && err == nil; i++ {
			switch x := &all[i]; x.Kind {
			case HolderMember:
				x.Name, err = sealed.PersonName.Open(ctx, tx, x.Name, x.ID)
			case HolderInvitation:
				x.Name, err = sealed.InvitationEmail.Open(ctx, tx, x.Name, org, x.ID)
			}
		}
		return err
	})
	return all, err
}

// RoleCounts counts who has which role in an organisation, as far as a may see them.
func (r *Service) RoleCounts(ctx context.Context, a iam.Actor, org auth.OrgID) ([]RoleCount, error) {
	q := iam.Statement{Args: []any{org}}
	ctx, holders, err := r.holders(ctx, a, org, &q)
	if err != nil || holders == "" {
		return nil, err
	}
	return iam.List[RoleCount](ctx, r.core, `SELECT role, kind, COUNT(*) FROM (`+holders+`) AS h GROUP BY role, kind ORDER BY role, kind`, q.Args...)
}

// holders returns the query for everybody who has a role in org, or "" if a may see none
// of them. It adds its arguments to q, whose first is org.
func (r *Service) holders(ctx context.Context, a iam.Actor, org auth.OrgID, q *iam.Statement) (context.Context, string, error) {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.RoleRead, rbac.Shared)
	if err != nil {
		return ctx, "", err
	}
	var parts []string
	if rbac.Decide(h, rbac.MemberRead) == rbac.Allowed {
		side := records.SideOf(a, org, h, rbac.MemberRead)
		invitations, err := side.Invitations(ctx, r.core, q)
		if err != nil {
			return ctx, "", err
		}
		parts = append(parts,
			`SELECT m.role AS role, '`+HolderMember+`' AS kind, m.person AS id, p.name AS name FROM member m
				JOIN person p ON p.id = m.person WHERE m.org = $1 AND `+side.Members(q),
			`SELECT role, '`+HolderTeam+`' AS kind, id, description AS name FROM team WHERE org = $1 AND `+side.Teams(q),
			`SELECT role, '`+HolderInvitation+`' AS kind, id, email AS name FROM invitation WHERE org = $1 AND `+invitations,
			`SELECT role, '`+HolderService+`' AS kind, id, description AS name FROM service_account WHERE org = $1 AND `+side.Services(q))
	}
	if rbac.Decide(h, rbac.ApplicationRead) == rbac.Allowed {
		side := records.SideOf(a, org, h, rbac.ApplicationRead)
		parts = append(parts, `SELECT role, '`+HolderApplication+`' AS kind, key AS id, name FROM application WHERE org = $1 AND `+side.Applications(q))
	}
	return ctx, strings.Join(parts, " UNION ALL "), nil
}
