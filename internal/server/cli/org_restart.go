package cli

import (
	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func orgRestart(e *env, reset bool) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "restart [ORG]", Short: "Force every client of an organisation to reconnect", Args: args(0, 1),
		Long: "Closes every connection of the organisation, as a server restart would. Clients that reconnect\nfind their sessions, with the messages sent in the meantime.",
	}
	if reset {
		c.Use, c.Short = "reset [ORG]", "Delete all sessions and retained messages of an organisation"
		c.Long = "Closes every connection of the organisation, and deletes its sessions, subscriptions, queued messages\nand retained messages. Users, devices, keys and rules stay."
	}
	c.RunE = func(c *cobra.Command, a []string) error {
		r, _, id, err := e.namedOrg(c.Context(), a)
		if err != nil {
			return err
		}
		if reset && !yes {
			err = e.confirmed("Delete all sessions, waiting messages and retained messages of organisation "+id+"?", "nothing was deleted")
		} else if !yes {
			err = e.agreed("Disconnect every client of organisation "+id+"? Their sessions are kept.", "nobody was disconnected")
		}
		if err != nil {
			return err
		}
		if reset {
			if err := r.do(func(api *client.Client) error { return api.ResetOrg(c.Context(), id) }); err != nil {
				return err
			}
			return e.done("Deleted all sessions and retained messages of organisation %s.", id)
		}
		if err := r.do(func(api *client.Client) error { return api.RestartOrg(c.Context(), id) }); err != nil {
			return err
		}
		return e.done("Ended all connections of organisation %s.", id)
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}
