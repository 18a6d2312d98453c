package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func orgSetOwner(e *env) *cobra.Command {
	c := newCommand("set-owner PERSON|EMAIL", "Give an owner to an organisation that has none", args(1, 1))
	c.Long = "For the server's administrator. Name a member, or any other account such as your own.\n" +
		"It is audited, and the members are told by an alert and by e-mail."
	c.Example = "  keepmq org set-owner ann@example.com --org plant1"
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.api().AppointOwner(ctx, r.org, client.NewOwner{Person: a[0]})).print(e, e.printMember)
	})
}
