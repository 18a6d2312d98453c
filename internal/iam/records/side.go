package records

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Side is the accounts that exist for a caller: members, teams, invitations, service accounts and API keys.
//
// For a caller who is limited to groups, those are the accounts that have at least one of its groups and no rights
// beyond them, besides itself and the keys and invitations that it has made. An account without any group is on nobody's side.
// It may be another customer's, whose group was deleted and is about to be replaced.
//
// The methods that take a Statement return an SQL condition, and add its arguments to that.
type Side struct {
	org     auth.OrgID
	caller  auth.Principal
	limited bool
	groups  []string
}

// SideOf returns the side of a, who holds h, for the permission p.
func SideOf(a iam.Actor, org auth.OrgID, h rbac.Holder, p rbac.Permission) Side {
	limited, groups := h.Reach(p)
	return Side{org: org, caller: a.Principal, limited: limited, groups: groups}
}

// Members is the condition for a row m of member. A member's rights include those of its teams.
func (s Side) Members(q *iam.Statement) string {
	if !s.limited {
		return "TRUE"
	}
	const teams = `SELECT x.team FROM team_member x WHERE x.org = m.org AND x.person = m.person`
	const limited = `m.limited AND NOT EXISTS (SELECT 1 FROM team t WHERE t.org = m.org AND NOT t.limited AND t.id IN (` + teams + `))`
	groups := groupsOfHolders("m", auth.Person, "m.person") + ` UNION ALL ` + groupsOfHolders("m", teamHolder, teams)
	return `(m.person = ` + q.Arg(s.caller.ID) + ` OR ` + s.within(q, limited, groups) + `)`
}

// Teams is the condition for a row of team.
func (s Side) Teams(q *iam.Statement) string {
	return s.within(q, "team.limited", groupsOfHolders("team", teamHolder, "team.id"))
}

// Services is the condition for a row of service_account.
func (s Side) Services(q *iam.Statement) string {
	return s.within(q, "service_account.limited", groupsOfHolders("service_account", auth.Service, "service_account.id"))
}

// Applications is the condition for a row of application.
func (s Side) Applications(q *iam.Statement) string {
	if !s.limited {
		return "TRUE"
	}
	own := fmt.Sprintf(`application.key = %[1]s OR (application.maker_kind = %[2]d AND application.maker = %[1]s)`, q.Arg(s.caller.ID), s.caller.Kind)
	return `(` + own + ` OR ` + s.within(q, "application.limited", groupsOfHolders("application", auth.Application, "application.key")) + `)`
}

// groupsOfHolders selects the groups of some holders in the organisation of an outer row.
func groupsOfHolders(row string, kind auth.Kind, holders string) string {
	return fmt.Sprintf(`SELECT h.group_id FROM resource_group_holder h WHERE h.org = %s.org AND h.kind = %d AND h.holder IN (%s)`, row, kind, holders)
}

// within is Has in SQL, for a condition and a query that selects group_id.
func (s Side) within(q *iam.Statement, limited, groups string) string {
	switch {
	case !s.limited:
		return "TRUE"
	case len(s.groups) == 0:
		return "FALSE"
	}
	outside := `SELECT 1 FROM (` + groups + `) AS held WHERE NOT ` + q.In("held.group_id", s.groups)
	return `(` + limited + ` AND EXISTS (` + groups + `) AND NOT EXISTS (` + outside + `))`
}

// Has reports whether an account with some rights is on the side.
func (s Side) Has(rights ...rbac.Rights) bool {
	if !s.limited {
		return true
	}
	var groups []string
	for _, part := range rights {
		if !part.Limited {
			return false
		}
		groups = append(groups, part.Groups...)
	}
	outside := func(group string) bool { return !slices.Contains(s.groups, group) }
	return len(groups) > 0 && !slices.ContainsFunc(groups, outside)
}

// Invitations is the condition for a row of invitation. Those keep their groups and teams as text, so it reads them first.
func (s Side) Invitations(ctx context.Context, from store.Viewer, q *iam.Statement) (string, error) {
	if !s.limited {
		return "TRUE", nil
	}
	ids, err := store.Read(ctx, from, func(tx *store.Tx) ([]string, error) { return s.invitationIDs(ctx, tx) })
	if err != nil || len(ids) == 0 {
		return "FALSE", errs.While("list invitations", err)
	}
	return q.In("invitation.id", ids), nil
}

func (s Side) invitationIDs(ctx context.Context, tx *store.Tx) ([]string, error) {
	type invitation struct {
		id, groups, teams string
		limited, own      bool
	}
	const q = `SELECT id, group_ids, teams, limited, $2 IN (maker, maker_key) FROM invitation WHERE org = $1`
	fields := func(i *invitation) []any { return []any{&i.id, &i.groups, &i.teams, &i.limited, &i.own} }
	all, err := store.Collect(ctx, tx, fields, q, s.org, s.caller.ID)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, i := range all {
		rights := []rbac.Rights{{Limited: i.limited, Groups: strings.Fields(i.groups)}}
		for id := range strings.FieldsSeq(i.teams) {
			team, err := ReadTeam(ctx, tx, s.org, id)
			if err != nil && errs.CodeOf(err) != errs.NotFound { // an older node may have deleted it
				return nil, err
			}
			rights = append(rights, rbac.Rights{Limited: team.Limited, Groups: team.Groups})
		}
		if i.own || s.Has(rights...) {
			ids = append(ids, i.id)
		}
	}
	return ids, nil
}

// CheckMember refuses a member of another side as if there were none.
func (s Side) CheckMember(ctx context.Context, tx *store.Tx, person string) error {
	return s.check(ctx, tx, `member m WHERE person`, person, s.Members, noMember(person))
}

// CheckTeam is CheckMember for a team.
func (s Side) CheckTeam(ctx context.Context, tx *store.Tx, id string) error {
	return s.check(ctx, tx, `team WHERE id`, id, s.Teams, noTeam(id))
}

// CheckService is CheckMember for a service account.
func (s Side) CheckService(ctx context.Context, tx *store.Tx, id string) error {
	return s.check(ctx, tx, `service_account WHERE id`, id, s.Services, noService(id))
}

// CheckApplication is CheckMember for an API key.
func (s Side) CheckApplication(ctx context.Context, tx *store.Tx, key string) error {
	return s.check(ctx, tx, `application WHERE key`, key, s.Applications, noApplication(key))
}

// CheckInvitation is CheckMember for an invitation.
func (s Side) CheckInvitation(ctx context.Context, tx *store.Tx, id string) error {
	if !s.limited {
		return nil
	}
	ids, err := s.invitationIDs(ctx, tx)
	if err != nil || slices.Contains(ids, id) {
		return errs.While("list invitations", err)
	}
	return NoInvitation(id)
}

func (s Side) check(ctx context.Context, tx *store.Tx, tableAndKey, id string, condition func(*iam.Statement) string, missing error) error {
	if !s.limited {
		return nil
	}
	q := iam.Statement{Args: []any{s.org, id}}
	query := `SELECT 1 FROM ` + tableAndKey + ` = $2 AND org = $1 AND ` + condition(&q)
	found, err := exists(ctx, tx, query, q.Args...)
	if err != nil || found {
		return errs.While("look for an account", err)
	}
	return missing
}
