package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

// Every command takes --org, but some act on the whole server. A retention that is meant for one organisation would
// delete the data of the others, so the flag is refused there, unless there are no others. Elsewhere it gets a warning, so that scripts
// which give it to every command keep working. $KEEPMQ_ORG and the default organisation are meant for other commands, and get neither.

// serverWide lists the commands, with all below them, that read no --org.
var serverWide = []string{
	"audit checkpoint", "audit retention", "backup", "ca", "cluster", "letter", "me delete", "me export", "monitor", "person", "server",
}

// setsRetention reports whether a command line sets for how long the data of all organisations is kept.
func setsRetention(c *cobra.Command, given []string) bool {
	switch commandName(c) {
	case "audit retention":
		return len(given) > 0
	case "backup keep":
		return slices.ContainsFunc([]string{"days", "weeks", "months"}, c.Flags().Changed)
	}
	return false
}

func isServerWide(c *cobra.Command) bool {
	return slices.ContainsFunc(serverWide, func(start string) bool { return strings.HasPrefix(commandName(c)+" ", start+" ") })
}

// checkOrgFlag refuses, or warns of, an --org that the command would ignore.
func (e *env) checkOrgFlag(c *cobra.Command, given []string) error {
	if !c.Flags().Changed("org") || !isServerWide(c) {
		return nil
	}
	if setsRetention(c, given) && !e.hasOneOrg(c.Context()) {
		return usage(c, "%s acts on the whole server, and cannot be limited to one organisation; leave out --org", c.CommandPath())
	}
	e.note("warning: --org has no effect, because %s is about the whole server", c.CommandPath())
	return nil
}

// hasOneOrg reports whether the server is known to have a single organisation. Only an administrator may set a retention, and sees them all.
func (e *env) hasOneOrg(ctx context.Context) bool {
	r, err := e.remote()
	if err != nil {
		return false
	}
	orgs, err := r.api().ListOrgs(ctx, client.ListOrgsQuery{Limit: 2})
	return err == nil && len(orgs.Items) == 1
}
