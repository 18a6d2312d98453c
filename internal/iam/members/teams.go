package members

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of teams.
const (
	maxTeams       = 200  // of an organisation
	MaxTeamMembers = 1000 // of one team
	MaxTeamsOf     = 10   // of one member
)

// Teams lists the teams of an organisation.
func (r *Service) Teams(ctx context.Context, a iam.Actor, org auth.OrgID) ([]records.Team, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return nil, err
	}
	q := iam.Statement{Args: []any{org, maxTeams}}
	query := `SELECT ` + records.TeamColumns + `, (SELECT COUNT(*) FROM team_member x WHERE x.org = team.org AND x.team = team.id)
		FROM team WHERE org = $1 AND ` + side.Teams(&q) + ` ORDER BY id LIMIT $2`
	return iam.List[records.Team](ctx, r.core, query, q.Args...)
}

// Team returns one team.
func (r *Service) Team(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (records.Team, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return records.Team{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (records.Team, error) {
		if err := side.CheckTeam(ctx, tx, id); err != nil {
			return records.Team{}, err
		}
		return records.ReadTeam(ctx, tx, org, id)
	})
}

// TeamMembers lists who is of a team.
func (r *Service) TeamMembers(ctx context.Context, a iam.Actor, org auth.OrgID, id string) ([]records.Member, error) {
	if _, err := r.Team(ctx, a, org, id); err != nil {
		return nil, err
	}
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return nil, err
	}
	q := iam.Statement{Args: []any{org, id, MaxTeamMembers}}
	query := `SELECT ` + records.MemberColumns + ` FROM team_member t JOIN member m ON m.org = t.org AND m.person = t.person JOIN person p ON p.id = m.person
		WHERE t.org = $1 AND t.team = $2 AND ` + side.Members(&q) + ` ORDER BY m.person LIMIT $3`
	return iam.List[records.Member](ctx, r.core, query, q.Args...)
}

// PutTeam makes a team without members, or changes what one gives, to its members
// at once. Nobody gives or takes rights that they do not have.
func (r *Service) PutTeam(ctx context.Context, a iam.Actor, t records.Team) (records.Team, error) {
	ctx, h, err := r.access.Permit(ctx, a, t.Org, rbac.MemberWrite, rbac.SomeAccounts)
	if err != nil {
		return records.Team{}, err
	}
	t.Groups = iam.Tidy(t.Groups)
	var bad iam.Mistakes
	bad.Add(auth.CheckName("team", t.ID))
	bad.Add(iam.CheckText("description", t.Description, 200))
	if err := bad.Err(); err != nil {
		return records.Team{}, err
	}
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		old, absent := records.ReadTeam(ctx, tx, t.Org, t.ID)
		if absent == nil && t.KeepsDescription {
			t.Description = old.Description
		}
		if absent == nil && t.KeepsLimit {
			t.Limited, t.Groups = old.Limited, old.Groups
		}
		e := iam.Effect{Org: t.Org, Action: "team.create", Target: t.ID, Detail: t.Detail()}
		if _, err := records.ReadOrg(ctx, tx, t.Org); err != nil {
			return e, err
		}
		rights, err := Given(ctx, tx, t.Org, t.Role, t.Limited, t.Groups)
		if err == nil {
			err = withinSide(a, t.Org, h, rights)
		}
		if err != nil {
			return e, err
		}
		t.Created = r.core.Now()
		switch {
		case absent == nil:
			if err := mayTeam(ctx, tx, a, h, old); err != nil {
				return e, err
			}
			e.Action, t.Created = "team.update", old.Created
			e.Detail["before"] = old.Detail()
		case errs.CodeOf(absent) != errs.NotFound:
			return e, absent
		default:
			if err := iam.CheckRoom(ctx, tx, t.Org, "team", maxTeams); err != nil {
				return e, err
			}
		}
		watch, err := r.watchTeam(ctx, tx, t)
		if err != nil {
			return e, err
		}
		const q = `INSERT INTO team (org, id, description, role, limited, created_at) VALUES ($1, $2, $3, $4, $5, $6)
			ON CONFLICT (org, id) DO UPDATE SET description = excluded.description, role = excluded.role, limited = excluded.limited`
		if _, err := tx.ExecContext(ctx, q, t.Org, t.ID, t.Description, t.Role, t.Limited, t.Created.UnixMicro()); err != nil {
			return e, fmt.Errorf("write team: %w", err)
		}
		if err := records.ReplaceGroupsOf(ctx, tx, t.Holder(), t.Groups); err != nil {
			return e, err
		}
		if err := watch.Warn(ctx, tx, a, h); err != nil {
			return e, err
		}
		return e, access.AffectHolders(ctx, tx, t.Org, &e)
	})
	if err != nil {
		return records.Team{}, err
	}
	return t, nil
}

// watchTeam watches the rights of all that runs on the present members of a team.
func (r *Service) watchTeam(ctx context.Context, tx *store.Tx, t records.Team) (*access.RightsWatch, error) {
	people, err := store.Column[string](ctx, tx, `SELECT person FROM team_member WHERE org = $1 AND team = $2`, t.Org, t.ID)
	if err != nil {
		return nil, errs.While("list the members of a team", err)
	}
	return r.access.WatchRights(ctx, tx, t.Org, access.People(people...)...)
}

// mayTeam checks that whoever has h has what t gives, to give or to take it.
func mayTeam(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder, t records.Team) error {
	rights, err := t.Rights(ctx, tx)
	if err != nil {
		return err
	}
	return withinSide(a, t.Org, h, rights)
}

// changeTeam makes one change to one team, and to what its members may do.
func (r *Service) changeTeam(ctx context.Context, a iam.Actor, org auth.OrgID, id, action string,
	do func(context.Context, *store.Tx, records.Team, rbac.Holder, *iam.Effect) error) error {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.SomeAccounts)
	if err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: action, Target: id}
		t, err := records.ReadTeam(ctx, tx, org, id)
		if err == nil {
			err = mayTeam(ctx, tx, a, h, t)
		}
		if err == nil {
			err = access.AffectHolders(ctx, tx, org, &e)
		}
		if err != nil {
			return e, err
		}
		watch, err := r.watchTeam(ctx, tx, t)
		if err != nil {
			return e, err
		}
		if err := do(ctx, tx, t, h, &e); err != nil {
			return e, err
		}
		return e, watch.Warn(ctx, tx, a, h)
	})
}

// DeleteTeam deletes a team. Its members stay, with their own roles.
func (r *Service) DeleteTeam(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return r.changeTeam(ctx, a, org, id, "team.delete", func(ctx context.Context, tx *store.Tx, t records.Team, _ rbac.Holder, e *iam.Effect) error {
		if err := records.WithdrawInvitationsToTeam(ctx, tx, id, e); err != nil {
			return err
		}
		if err := records.ReplaceGroupsOf(ctx, tx, t.Holder(), nil); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `DELETE FROM team WHERE org = $1 AND id = $2`, org, id)
		return errs.While("delete team", err)
	})
}

// ChangeTeamMembers takes members into a team and others out: all of them, or none
// if one cannot be.
func (r *Service) ChangeTeamMembers(ctx context.Context, a iam.Actor, org auth.OrgID, id string, in, out []string) error {
	if len(in)+len(out) > MaxTeamMembers {
		return errs.E(errs.Invalid, "add and remove must name at most %d people together, name %d", MaxTeamMembers, len(in)+len(out))
	}
	return r.changeTeam(ctx, a, org, id, "team.members", func(ctx context.Context, tx *store.Tx, t records.Team, h rbac.Holder, e *iam.Effect) error {
		side := records.SideOf(a, org, h, rbac.MemberWrite)
		for _, person := range in {
			if err := side.CheckMember(ctx, tx, person); err != nil {
				return err
			}
		}
		e.Detail = map[string]any{"added": strings.Join(in, " "), "removed": strings.Join(out, " ")}
		for _, person := range out {
			if _, err := tx.ExecContext(ctx, `DELETE FROM team_member WHERE org = $1 AND team = $2 AND person = $3`, org, id, person); err != nil {
				return fmt.Errorf("delete from team: %w", err)
			}
		}
		given, err := t.Rights(ctx, tx)
		if err != nil {
			return err
		}
		for _, person := range in {
			m, err := records.ReadMember(ctx, tx, org, person)
			if err != nil {
				return err
			}
			if err := warnOfGain(ctx, tx, m, given); err != nil {
				return err
			}
			if !slices.Contains(m.Teams, id) && len(m.Teams) >= MaxTeamsOf {
				return errs.E(errs.Exhausted, "member %q is already in %d teams", iam.Clip(person), MaxTeamsOf)
			}
			if err := addToTeam(ctx, tx, org, id, person); err != nil {
				return err
			}
		}
		return nil
	})
}

// addToTeam makes a member one of a team.
func addToTeam(ctx context.Context, tx *store.Tx, org auth.OrgID, id, person string) error {
	const q = `INSERT INTO team_member (org, team, person) VALUES ($1, $2, $3) ON CONFLICT (org, team, person) DO NOTHING`
	if _, err := tx.ExecContext(ctx, q, org, id, person); err != nil {
		return fmt.Errorf("insert into team: %w", err)
	}
	var n int
	const count = `SELECT COUNT(*) FROM team_member WHERE org = $1 AND team = $2`
	if err := tx.QueryRowContext(ctx, count, org, id).Scan(&n); err != nil {
		return fmt.Errorf("count members of team: %w", err)
	}
	if n > MaxTeamMembers {
		return errs.E(errs.Exhausted, "a team may have %d members", MaxTeamMembers)
	}
	return nil
}
