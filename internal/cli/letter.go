package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func letterCommand(e *env) *cobra.Command {
	return group("letter", "The server's outgoing e-mail", letterList(e))
}

func letterList(e *env) *cobra.Command {
	var q client.ListLettersQuery
	c := newCommand("list", "List e-mails and their delivery status, latest first", args(0, 0))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.State, "state", "", "only those that are waiting, delivered or failed")
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"CREATED", "KIND", "ORG", "TO", "STATE", "ATTEMPTS", "PROBLEM"}
		return listOf(r.pagedAPI().ListLetters(ctx, q)).printPage(e, head, func(l client.Letter) []string {
			return []string{day(l.Created), l.Kind, l.Org, l.To, l.State, itoa(l.Attempts), l.Error}
		})
	})
}
