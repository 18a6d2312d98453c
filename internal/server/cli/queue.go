package cli

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func queueCommand(e *env) *cobra.Command {
	return group("queue", "Messages that wait in persistent sessions", queueList(e), queueClear(e),
		deletion(e, "queue", "delete ID", "End a persistent session, with its subscriptions and messages", "queues"))
}

func queueList(e *env) *cobra.Command {
	p := page{query: url.Values{}}
	c := &cobra.Command{
		Use: "list", Short: "List the queues, fullest first", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			head := []string{"ID", "FULL", "MESSAGES", "DROPPED", "WHEN FULL", "LAST SEEN", "WHO", "CLIENT"}
			return show(c.Context(), e, r, org+"/queues", &p, head, func(q client.Queue) []string {
				seen := "connected"
				if !q.Connected {
					seen = day(q.Disconnected)
				}
				return []string{q.ID, fmt.Sprint(q.Percent, "%"), fmt.Sprint(q.Messages), fmt.Sprint(q.Dropped), q.Policy, seen, q.Principal, q.Client}
			})
		},
	}
	c.Flags().IntVar(&p.limit, "limit", 100, "show at most this many, 1 to 500")
	return c
}

func queueClear(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "clear ID", Short: "Drop the messages that wait in a queue; its subscriptions stay", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := e.sure(yes, "the messages in queue "+a[0]); err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, join(org+"/queues", a[0], "clear"), nil, func(x client.ClearedQueue) error {
				return e.done("Dropped %d messages from queue %s.", x.Dropped, a[0])
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}
