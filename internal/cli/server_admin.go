package cli

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func serverAdmin(e *env) *cobra.Command {
	return group("admin", "The people who administer the server", serverAdminAdd(e), serverAdminList(e), serverAdminRemove(e))
}

func serverAdminAdd(e *env) *cobra.Command {
	var name string
	c := newCommand("add EMAIL", "Make somebody an administrator of the server", args(1, 1))
	c.Long = "Make somebody an administrator of the server.\n\n" +
		"A new address gets an account, and one-time codes for you to hand over. An existing account\n" +
		"keeps its sign-in; its id works in place of EMAIL."
	c.Example = "  keepmq server admin add ann@example.com --name 'Ann Lee'"
	c.Flags().StringVar(&name, "name", "", "the name of a new account (default: the first part of its address)")
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		in := client.NewAdministrator{Person: a[0], Name: name}
		return answerOf(r.api().AddAdministrator(ctx, in)).print(e, func(x client.Administrator) error {
			if x.Code == "" {
				return e.facts("Administrator", x.ID, "Name", x.Name)
			}
			e.note("hand these over: each works once, within 24 hours. They then set a password and a second factor")
			login := "keepmq login --server " + r.server
			if r.broker != "" {
				login += " --broker " + r.broker
			}
			if len(r.ca) > 0 {
				login += " --ca ca.pem"
				e.note("they also need a copy of the server's ca.pem")
			}
			return e.facts("Administrator", x.ID, "Name", x.Name, "Console", r.server+"/sign-in/"+x.ConsoleCode,
				"Command line", login+" --code "+x.Code)
		})
	})
}

func serverAdminList(e *env) *cobra.Command {
	c := newCommand("list", "List the server's administrators", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		columns := []string{"PERSON", "NAME", "E-MAIL", "SECOND FACTOR", "STATE"}
		return listOf(r.api().ListAdministrators(ctx)).print(e, columns, func(x client.Administrator) []string {
			return []string{x.ID, x.Name, x.Email, strconv.FormatBool(x.SecondFactor), state(x.Disabled)}
		})
	})
}

func serverAdminRemove(e *env) *cobra.Command {
	var yes bool
	c := newCommand("remove EMAIL", "Take an administrator's rights", args(1, 1))
	c.Long = "Take an administrator's rights. Their id works in place of EMAIL.\n\n" +
		"The account and its memberships stay. The last administrator cannot be removed."
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		if !yes {
			if err := e.agreed("Remove "+printable(a[0])+" from the administrators?", "nobody was removed"); err != nil {
				return err
			}
		}
		if err := r.api().RemoveAdministrator(ctx, a[0]); err != nil {
			return err
		}
		return e.done("%s is no longer an administrator. The account and its memberships stay.", printable(a[0]))
	})
}
