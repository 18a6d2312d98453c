package cli

import (
	"context"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func deviceDelete(e *env) *cobra.Command {
	var yes, erase bool
	c := &cobra.Command{
		Use: "delete TYPE ID", Short: "Delete a device, its connection and its certificates", Args: args(2, 2),
		Long: "Delete a device, its connection and its certificates. Its history and alarms stay, and a new device\n" +
			"with its id does not get them. With --erase they go too, also for a device that was deleted earlier.",
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if erase {
				return e.eraseDevice(c.Context(), r, org, a, yes)
			}
			if err := e.sure(yes, "device "+a[0]+" "+a[1]); err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join(org+"/devices", a...), nil, nil); err != nil {
				return err
			}
			return e.done("Deleted device %s %s.", a[0], a[1])
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	c.Flags().BoolVar(&erase, "erase", false, "also remove its history, alarms, alerts and retained messages, and say what remains")
	return c
}

// eraseDevice erases the device whose type and id are in name.
func (e *env) eraseDevice(ctx context.Context, r *remote, org string, name []string, yes bool) error {
	if err := e.sure(yes, "device "+strings.Join(name, " ")+" with its history, alarms, alerts and retained messages"); err != nil {
		return err
	}
	return one(ctx, e, r, http.MethodPost, join(org+"/devices", name...)+"/erase", nil, func(x client.DeviceErasure) error {
		if err := e.done("Erased device %s.", x.Device); err != nil {
			return err
		}
		var rows [][]string
		for _, place := range x.Remains {
			rows = append(rows, []string{place})
		}
		return e.table([]string{"WHAT REMAINS"}, rows)
	})
}
