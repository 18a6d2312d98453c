package cli

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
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

func serverMail(e *env) *cobra.Command {
	return group("mail", "The mail server through which e-mail is sent", serverMailShow(e), serverMailSet(e), serverMailTest(e), serverMailDelete(e))
}

func (e *env) printMailServer(x client.MailServer) error {
	if x.Server == "" {
		return e.done("No mail server is set up. To set one up: keepmq server mail set")
	}
	if x.InFile {
		e.note("these settings come from alerts.mail in the server's configuration")
	}
	return e.facts("Server", x.Server, "TLS", x.TLS, "User name", cmp.Or(x.Username, "none"), "From", x.From,
		"Tenant", x.Tenant, "Token URL", x.TokenURL, "Client id", x.ClientID, "Scope", x.Scope, "Connections", itoa(x.Connections))
}

func serverMailShow(e *env) *cobra.Command {
	c := newCommand("show", "Show the mail server's settings", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().GetMailServer(ctx)).print(e, e.printMailServer)
	})
}

// keepMailSettings gives a request for the present host the settings that no flag names. The server keeps the secrets.
func keepMailSettings(c *cobra.Command, in *client.NewMailServer, before client.MailServer) {
	host, _, _ := net.SplitHostPort(before.Server) // which is empty without a mail server
	if in.Server == host {
		in.Server = before.Server
	}
	if host == "" || in.Server != before.Server && !strings.HasPrefix(in.Server, net.JoinHostPort(host, "")) {
		return
	}
	omitted := func(flag string) bool { return !c.Flags().Changed(flag) }
	takeIf(omitted("from"), &in.From, before.From)
	takeIf(omitted("tls") && in.Server == before.Server, &in.TLS, before.TLS) // it follows from a new port
	takeIf(omitted("username"), &in.Username, before.Username)
	takeIf(omitted("authority"), &in.CA, before.CA)
	takeIf(omitted("connections"), &in.Connections, before.Connections)
	if in.Password != "" {
		return // in place of OAuth
	}
	if omitted("tenant") && omitted("token-url") {
		in.Tenant, in.TokenURL = before.Tenant, before.TokenURL
	}
	takeIf(omitted("client-id"), &in.ClientID, before.ClientID)
	takeIf(omitted("scope"), &in.Scope, before.Scope)
}

func serverMailSet(e *env) *cobra.Command {
	var in client.NewMailServer
	var authority string
	var stdin, secretStdin bool
	c := newCommand("set HOST[:PORT] --from ADDRESS", "Set up or change the mail server", args(1, 1))
	c.Long = "With the same host, settings that you leave out stay as they are. Another host starts with none."
	c.Example = "  keepmq server mail set smtp.example.com --from keepmq@example.com --username keepmq\n" +
		"  keepmq server mail set smtp.office365.com --from mq@example.com --username mq@example.com --tenant example.com --client-id ID"
	c.Flags().StringVar(&in.From, "from", "", "the sender's address, which may have a name")
	c.Flags().StringVar(&in.TLS, "tls", "", "starttls or implicit (default: implicit on port 465, starttls on others)")
	c.Flags().StringVar(&in.Username, "username", "", "the account at the mail server, whose password is asked for")
	c.Flags().BoolVar(&stdin, "password-stdin", false, "read the account's password from standard input")
	c.Flags().StringVar(&authority, "authority", "", "a PEM file with the CAs to trust instead of the system's")
	c.Flags().StringVar(&in.Tenant, "tenant", "", "sign in with OAuth at this Microsoft 365 tenant, in place of a password")
	c.Flags().StringVar(&in.TokenURL, "token-url", "", "sign in with OAuth at this token service, in place of a password")
	c.Flags().StringVar(&in.ClientID, "client-id", "", "for OAuth: the client, whose secret is asked for")
	c.Flags().BoolVar(&secretStdin, "client-secret-stdin", false, "read the OAuth client's secret from standard input")
	c.Flags().StringVar(&in.Scope, "scope", "", "for OAuth: the scope to ask for (default: that of Microsoft 365)")
	c.Flags().Int64Var(&in.Connections, "connections", 0, "the most connections at one time, up to 32 (default: 3)")
	c.MarkFlagsMutuallyExclusive("password-stdin", "client-secret-stdin")
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) (err error) {
		in.Server = a[0]
		if authority != "" {
			if in.CA, err = readPEM(authority); err != nil {
				return err
			}
		}
		switch {
		case in.Tenant+in.TokenURL+in.ClientID+in.Scope != "" || secretStdin:
			clientSecret, err := e.secret(secretStdin || stdin, "KEEPMQ_MAIL_CLIENT_SECRET", "secret of the OAuth client")
			if err != nil {
				return err
			}
			in.ClientSecret = clientSecret.Reveal()
		case in.Username != "" || stdin:
			password, err := e.secret(stdin, "KEEPMQ_MAIL_PASSWORD", "password at the mail server")
			if err != nil {
				return err
			}
			in.Password = password.Reveal()
		}
		before, err := r.api().GetMailServer(ctx)
		if err != nil {
			return err
		}
		keepMailSettings(c, &in, before)
		if err := answerOf(r.api().SetMailServer(ctx, in)).print(e, e.printMailServer); err != nil {
			return err
		}
		if me, err := r.api().GetMe(ctx); err == nil && !me.EmailConfirmed { // the mail server is set up in any case
			e.note("Warning: you have no confirmed address, so you are not told when this server is in trouble; see: keepmq me --help")
		}
		return nil
	})
}

func serverMailTest(e *env) *cobra.Command {
	c := newCommand("test ADDRESS", "Send a test e-mail, and say why if that fails", args(1, 1))
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().TestMailServer(ctx, client.MailTest{Recipient: a[0]}); err != nil {
			return err
		}
		return e.done("The mail server has taken the test. Look for it at %s.", a[0])
	})
}

func serverMailDelete(e *env) *cobra.Command {
	c := newCommand("delete", "Remove the mail server, so that nobody gets e-mail", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		if err := r.api().DeleteMailServer(ctx); err != nil {
			return err
		}
		return e.done("Deleted the mail server's settings.")
	})
}

func serverNotice(e *env) *cobra.Command {
	return group("notice", "Notices to all organisations, such as of maintenance", serverNoticeCreate(e), serverNoticeList(e), serverNoticeDelete(e))
}

func serverNoticeCreate(e *env) *cobra.Command {
	var until string
	var in client.NewServerNotice
	c := newCommand("create TEXT --expires TIME", "Show a notice in the console of all organisations", args(1, 1))
	c.Example = "  keepmq server notice create 'We upgrade at 22:00 UTC. Devices reconnect once.' --expires 12h --mail"
	c.Flags().StringVar(&until, "expires", "", "the last day, a local date and time, or a duration such as 12h; at most 90 days")
	c.Flags().BoolVar(&in.Mail, "mail", false, "also send it to the owners of all organisations")
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) (err error) {
		in.Text = a[0]
		in.Until, err = parseUntil(until, time.Now())
		if err != nil {
			return usage(c, "--expires must be a date such as 2027-06-30, a time such as '2027-06-30 12:00', or a duration such as 12h")
		}
		return answerOf(r.api().CreateServerNotice(ctx, in)).print(e, func(n client.ServerNotice) error {
			if n.Unmailed > 0 {
				e.note("owners who get no e-mail, because they have no confirmed address: %d", n.Unmailed)
			}
			return e.facts("Notice", n.ID, "Shown until", day(n.Until), "E-mails queued", strconv.FormatInt(n.Mailed, 10))
		})
	})
}

func serverNoticeList(e *env) *cobra.Command {
	c := newCommand("list", "List the current notices", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		return listOf(r.api().ListServerNotices(ctx)).print(e, []string{"ID", "UNTIL", "TEXT"}, func(n client.ServerNotice) []string {
			return []string{n.ID, day(n.Until), safetext.JoinLines(n.Text)}
		})
	})
}

func serverNoticeDelete(e *env) *cobra.Command {
	c := newCommand("delete ID", "End a notice early", args(1, 1))
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().DeleteServerNotice(ctx, a[0]); err != nil {
			return err
		}
		return e.done("Deleted notice %s.", a[0])
	})
}
