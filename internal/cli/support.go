package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
)

func supportCommand(e *env) *cobra.Command {
	return group("support", "Temporary access to an organisation for the operator",
		supportAsk(e), supportList(e), supportGrant(e), supportEnd(e))
}

func (e *env) printSupport(s client.Support) error {
	return e.facts("Support access", s.ID, "Who", s.Name, "Reason", s.Reason, "Messages", strconv.FormatBool(s.Messages), "State", s.State,
		"Until", s.Expires.UTC().Format(time.RFC3339))
}

func supportAsk(e *env) *cobra.Command {
	var reason string
	var life time.Duration
	var messages bool
	c := newCommand("ask --reason TEXT", "Request support access to an organisation", args(0, 0))
	c.Flags().StringVar(&reason, "reason", "", "why, for the organisation and its audit log")
	c.Flags().Var(duration.NewFlag(&life, 4*time.Hour), "expires", "how long, from now on")
	c.Flags().BoolVar(&messages, "messages", false, "include access to messages")
	_ = c.MarkFlagRequired("reason") // it is there
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		in := client.NewSupport{Reason: reason, TtlSeconds: int64(life / time.Second), Messages: messages}
		return answerOf(r.apiWith(explicit{"ttl_seconds": 0}).AskSupport(ctx, r.org, in)).print(e, e.printSupport)
	})
}

func supportList(e *env) *cobra.Command {
	head := []string{"ID", "WHO", "STATE", "MESSAGES", "UNTIL", "REASON"}
	return listCommand(e, "list", "List support requests and grants", op.ListSupport, head, func(s client.Support) []string {
		return []string{s.ID, s.Name, s.State, strconv.FormatBool(s.Messages), s.Expires.UTC().Format(time.RFC3339), s.Reason}
	})
}

func supportGrant(e *env) *cobra.Command {
	var in client.GrantSupport
	c := setCommand(e, "grant ID", "Grant support access for the requested time", op.GrantSupport, &in, e.printSupport)
	c.Flags().BoolVar(&in.Messages, "messages", false, "include access to messages, if requested")
	return c
}

func supportEnd(e *env) *cobra.Command {
	c := newCommand("end ID", "End support access or decline a request", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().EndSupport(ctx, r.org, a[0]); err != nil {
			return err
		}
		return e.done("It is over.")
	})
}
