package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
)

func edgeReplace(e *env) *cobra.Command {
	var ttl time.Duration
	var yes bool
	c := newCommand("replace DEVICE", "Shut a device's computer out, and create a token for a new one", args(1, 1))
	c.Long = "Revoke the device's certificates and enrolment tokens, and create a token for the computer that takes\n" +
		"its place. The device keeps its configuration, its history and its attached devices."
	c.Example = "  keepmq edge replace pump-7"
	c.Flags().Var(duration.NewFlag(&ttl, 24*time.Hour), "expires", "how long the token is valid, 1m to 7d")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if !yes {
			old, err := r.api().GetEdgeDevice(ctx, r.org, a[0], client.GetEdgeDeviceQuery{})
			if err != nil {
				return err
			}
			if err := e.confirmed(replaceQuestion(old), "nothing was changed"); err != nil {
				return err
			}
		}
		in := client.NewEdgeReplacement{TtlSeconds: int64(ttl / time.Second)}
		replaced := answerOf(r.apiWith(explicit{"ttl_seconds": 0}).ReplaceEdgeDevice(ctx, r.org, a[0], in))
		return replaced.print(e, func(x client.EdgeReplacement) error {
			e.note("The old computer is shut out. Start the agent on the new one with this token.")
			return e.facts("Device", x.Device, "Will run", edgeVersion(x.Version), "Token", x.Token, "Valid until", day(x.Expires))
		})
	})
}

func replaceQuestion(old client.EdgeDevice) string {
	question := "Shut out the computer of " + old.Device + "? "
	if old.Online {
		return question + "It is online, and has " + itoa(old.Uplink.Waiting) + " readings in its spool that the server does not have."
	}
	return question + "Readings that are still in its spool will not arrive."
}
