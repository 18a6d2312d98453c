package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

const resetLinkHelp = "The link works once, within an hour, and ends the person's older link. Without flags it resets the password.\n" +
	"Using it signs the person out everywhere. Their API keys keep working."

func memberReset(e *env) *cobra.Command {
	c := newCommand("reset PERSON|EMAIL", "Issue a link that resets a member's password or second factor", args(1, 1))
	c.Long = resetLinkHelp + "\n\nYou need all of the member's rights. If the account reaches beyond this organisation,\n" +
		"the server's administrator must use keepmq person reset."
	c.Example = "  keepmq member reset bob@example.com\n  keepmq member reset bob@example.com --password --second-factor"
	scope := resetFlags(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		link, err := r.api().CreateMemberResetLink(ctx, r.org, a[0], scope())
		return answerOf(link, err).print(e, e.resetLinkPrinter(r))
	})
}

func personReset(e *env) *cobra.Command {
	c := newCommand("reset PERSON|EMAIL", "Issue a link that resets the password or second factor of any account", args(1, 1))
	c.Long = resetLinkHelp + "\n\nThis is for the server's administrators. In an organisation, use keepmq member reset."
	c.Example = "  keepmq person reset ann@example.com --second-factor"
	scope := resetFlags(c)
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		link, err := r.api().CreateResetLink(ctx, a[0], scope())
		return answerOf(link, err).print(e, e.resetLinkPrinter(r))
	})
}

// resetFlags adds the flags that say what a link resets. The function that it returns reads them.
func resetFlags(c *cobra.Command) func() client.NewResetLink {
	var in client.NewResetLink
	c.Flags().BoolVar(&in.Password, "password", false, "reset the password; this is the default without --second-factor")
	c.Flags().BoolVar(&in.SecondFactor, "second-factor", false, "remove all authenticators, passkeys and recovery codes")
	return func() client.NewResetLink {
		if !in.SecondFactor && !c.Flags().Changed("password") {
			in.Password = true
		}
		return in
	}
}

func (e *env) resetLinkPrinter(r *remote) func(client.ResetLink) error {
	return func(l client.ResetLink) error {
		resets, command := "password", "keepmq me reset"
		switch {
		case !l.Password:
			resets, command = "second factor", "keepmq me reset --second-factor"
		case l.SecondFactor:
			resets = "password and second factor"
		}
		link := strings.TrimSuffix(r.server, "/") + "/reset/" + l.Code
		err := e.facts("Person", l.Person, "Resets", resets, "Valid until", l.Expires.UTC().Format(time.RFC3339), "Link", link)
		if err != nil {
			return err
		}
		e.note("The link is shown only once and works once. Give it to this person only. They open it, or give it to: %s", command)
		return nil
	}
}

// resetSecondFactor uses a link that resets only the second factor.
func (e *env) resetSecondFactor(ctx context.Context, r *remote) error {
	link, asked, err := e.ask("Link")
	if !asked {
		link, err = e.secret(true, "", "link")
	}
	if err != nil {
		return err
	}
	if err := r.bareAPI().ResetPassword(ctx, client.Reset{Link: linkCode(link)}); err != nil {
		return err
	}
	return e.done("Your second factors are removed. Sign in, and add a new one with: keepmq me add-factor")
}
