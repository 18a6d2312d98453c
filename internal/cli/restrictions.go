package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// replaceRights runs a request that replaces the rights of an API key, team or service
// account with x. It warns if that lifts a limit which the user did not mention.
//
// Callers ignore a failure to read the rights before: the holder may be new, or hidden from
// the user, and any other failure will recur in the request.
func (e *env) replaceRights(c *cobra.Command, before, x rights, request func() error) error {
	if err := request(); err != nil {
		return err
	}
	if before.limited && len(x.groups) == 0 && !c.Flags().Changed("limited") {
		e.note("It now covers all devices; before: %s. To limit it, repeat the command with --group.", inGroups(true, before.groups))
	}
	if len(before.only) > 0 && len(x.only) == 0 {
		e.note("It now has the whole role; before: %s. To limit it, repeat the command with --only.", strings.Join(before.only, " "))
	}
	return nil
}

// warnOfWiderTeams tells a user who has limited a person to groups that a team of that
// person still covers all devices.
func (e *env) warnOfWiderTeams(ctx context.Context, r *remote, teams []string) {
	if len(teams) == 0 {
		return
	}
	all, err := r.api().ListTeams(ctx, r.org)
	if err != nil {
		e.note("The limit does not apply to the roles of their teams: %s.", strings.Join(teams, ", "))
		return
	}
	for _, t := range all.Items {
		if !t.Limited && slices.Contains(teams, t.ID) {
			e.note("The team %s still gives them the role %s with all devices.", t.ID, t.Role)
		}
	}
}
