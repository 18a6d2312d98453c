package records

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// teamHolder is the kind under which the resource groups of a team are stored. No
// principal has it.
const teamHolder auth.Kind = 64

// A Team is members of an organisation who have a role together, beside their own.
type Team struct {
	Org         auth.OrgID
	ID          string
	Description string
	Role        string
	Limited     bool     // to the devices in Groups
	Groups      []string // resource groups; not in a list
	Created     time.Time
	Members     int // how many it has; in a list only

	KeepsLimit       bool // a change does not name Limited and Groups
	KeepsDescription bool // nor the description
}

// TeamColumns lists the columns of one team, in the order ScanRow reads them.
const TeamColumns = `org, id, description, role, limited, created_at`

// ScanRow reads the value from a database row.
func (t *Team) ScanRow(row store.Scanner) error {
	return row.Scan(&t.Org, &t.ID, &t.Description, &t.Role, &t.Limited, store.UnixTime(&t.Created), &t.Members)
}

// Holder returns under what the team's resource groups are stored.
func (t Team) Holder() auth.Principal { return auth.Principal{Org: t.Org, Kind: teamHolder, ID: t.ID} }

// Rights returns what the team gives its members.
func (t Team) Rights(ctx context.Context, tx *store.Tx) (rbac.Rights, error) {
	set, err := roleSet(ctx, tx, t.Org, t.Role)
	return rbac.Rights{Set: set, Limited: t.Limited, Groups: t.Groups}, err
}

// Detail describes a team for the audit record.
func (t Team) Detail() map[string]any {
	return map[string]any{"role": t.Role, "limited": t.Limited, "groups": strings.Join(t.Groups, " "), "description": t.Description}
}

func noTeam(id string) error { return errs.E(errs.NotFound, "team %q not found", iam.Clip(id)) }

// ReadTeam reads one team from the store.
func ReadTeam(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Team, error) {
	const q = `SELECT ` + TeamColumns + `, 0 FROM team WHERE org = $1 AND id = $2`
	t, err := iam.One[Team](tx.QueryRowContext(ctx, q, org, id), noTeam(id))
	if err == nil && t.Limited {
		t.Groups, err = readGroupsOf(ctx, tx, t.Holder())
	}
	return t, err
}

// teamsOf returns the teams of a member.
func teamsOf(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) ([]string, error) {
	all, err := store.Column[string](ctx, tx, `SELECT team FROM team_member WHERE org = $1 AND person = $2 ORDER BY team`, org, person)
	return all, errs.While("list teams", err)
}

// MemberParts returns what a member may do: by their own role, and as one of their
// teams.
func MemberParts(ctx context.Context, tx *store.Tx, m Member) ([]profile.Part, error) {
	set, err := roleSet(ctx, tx, m.Org, m.Role)
	if err != nil {
		return nil, err
	}
	parts := []profile.Part{{Rights: rbac.Rights{Set: set, Limited: m.Limited, Groups: m.Groups}, From: fmt.Sprintf("the role %q", m.Role)}}
	for _, id := range m.Teams {
		t, err := ReadTeam(ctx, tx, m.Org, id)
		if err != nil {
			return nil, err
		}
		rights, err := t.Rights(ctx, tx)
		if err != nil {
			return nil, err
		}
		parts = append(parts, profile.Part{Rights: rights, From: fmt.Sprintf("the role %q of the team %q", t.Role, t.ID)})
	}
	return parts, nil
}

// ReadTeamDevices returns the limit to groups of each team.
func ReadTeamDevices(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[string]rbac.Rights, error) {
	const q = `SELECT t.id, t.limited, COALESCE(h.group_id, '') FROM team t
		LEFT JOIN resource_group_holder h ON h.org = t.org AND h.kind = $2 AND h.holder = t.id WHERE t.org = $1`
	all := map[string]rbac.Rights{}
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var id, group string
		var limited bool
		err := rows.Scan(&id, &limited, &group)
		all[id] = rbac.Rights{Limited: limited, Groups: append(all[id].Groups, strings.Fields(group)...)}
		return err
	}, q, org, int64(teamHolder))
	return all, errs.While("read the groups of teams", err)
}

// A LimitedInTeams is a member or an invitation that is limited to groups, and has teams.
type LimitedInTeams struct {
	ID            string // of the person or the invitation
	IsInvitation  bool
	Groups, Teams []string
}

// ReadLimitedInTeams returns all of an organisation.
func ReadLimitedInTeams(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[string]LimitedInTeams, error) {
	const q = `SELECT m.person, FALSE, COALESCE(h.group_id, ''), x.team FROM team_member x JOIN member m ON m.org = x.org AND m.person = x.person
			LEFT JOIN resource_group_holder h ON h.org = m.org AND h.kind = $2 AND h.holder = m.person WHERE x.org = $1 AND m.limited
		UNION ALL SELECT id, TRUE, group_ids, teams FROM invitation WHERE org = $1 AND limited AND teams <> ''`
	all := map[string]LimitedInTeams{}
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var x LimitedInTeams
		var groups, teams string
		err := rows.Scan(&x.ID, &x.IsInvitation, &groups, &teams)
		x.Groups = iam.Tidy(append(all[x.ID].Groups, strings.Fields(groups)...))
		x.Teams = iam.Tidy(append(all[x.ID].Teams, strings.Fields(teams)...))
		all[x.ID] = x
		return err
	}, q, org, int64(auth.Person))
	return all, errs.While("read the teams of limited members", err)
}
