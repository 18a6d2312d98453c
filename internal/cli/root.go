package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/userfile"
)

// root is every command.
func root(e *env) *cobra.Command {
	cmd := group("keepmq", "A TLS-only MQTT broker and device registry.",
		loginCommand(e), logoutCommand(e), whoamiCommand(e),
		orgCommand(e), typeCommand(e), deviceCommand(e), appCommand(e), memberCommand(e), roleCommand(e), groupCommand(e), userCommand(e), issuerCommand(e), sessionCommand(e), meCommand(e), letterCommand(e), limitCommand(e), queueCommand(e), historyCommand(e), alarmCommand(e), lockCommand(e), serverCommand(e), serverCertificateCommand(e), providerCommand(e), signInAppCommand(e), supportCommand(e), networkCommand(e), policyCommand(e), explainCommand(e), traceCommand(e), alertCommand(e), webhookCommand(e), bridgeCommand(e), importCommand(e),
		firmwareCommand(e), requestCommand(e), jobCommand(e), bundleCommand(e),
		enrolmentCommand(e), certCommand(e), authorityCommand(e),
		credentialCommand(e), teamCommand(e), serviceCommand(e), monitorCommand(e),
		caCommand(e), serveCommand(e), doctorCommand(e), topCommand(e), edgeCommand(e), pubCommand(e), subCommand(e),
		consoleCommand(e), auditCommand(e), versionCommand(e),
	)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return usage(c, "%v", err) })
	cmd.PersistentPreRunE = expandFolders
	f := cmd.PersistentFlags()
	f.BoolVar(&e.json, "json", false, "print JSON, one stable form for programs")
	f.StringVar(&e.org, "org", "", "organisation, by id or name (else $KEEPMQ_ORG, else the default one)")
	f.StringVar(&e.server, "server", "", "address of the server, as https://host:port (else $KEEPMQ_SERVER, else where you are signed in)")
	f.StringVar(&e.ca, "ca", "", "PEM file with the authorities that signed the server's certificate (else $KEEPMQ_CA)")
	f.StringVar(&e.key, "key", "", "act as the application with this API key, instead of the person who is signed in")
	f.BoolVar(&e.tokenStdin, "token-stdin", false, "read the token of --key from standard input (else $KEEPMQ_TOKEN)")
	e.complete(cmd)
	return cmd
}

// expandFolders replaces "~" in the flags that name a folder. Files are expanded where
// they are opened.
func expandFolders(c *cobra.Command, _ []string) error {
	for _, name := range []string{"data", "dir"} {
		if f := c.Flags().Lookup(name); f != nil && f.Changed {
			path, err := userfile.Path(f.Value.String())
			if err != nil {
				return err
			}
			if err := f.Value.Set(path); err != nil {
				return err
			}
		}
	}
	return nil
}

// group is a command that only has commands below it.
func group(use, short string, below ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs, SuggestionsMinimumDistance: 2}
	cmd.RunE = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			if like := c.SuggestionsFor(args[0]); len(like) > 0 {
				return usage(c, "there is no command %q; did you mean %q?", c.CommandPath()+" "+args[0], c.CommandPath()+" "+like[0])
			}
			return usage(c, "there is no command %q", c.CommandPath()+" "+args[0])
		}
		return c.Help()
	}
	cmd.AddCommand(below...)
	return cmd
}

// args accepts that many arguments, and says what is missing.
func args(least, most int) cobra.PositionalArgs {
	return func(c *cobra.Command, given []string) error {
		switch {
		case len(given) < least:
			return usage(c, "%d of %d arguments given", len(given), least)
		case len(given) > most:
			return usage(c, "unexpected argument %q", given[most])
		}
		return nil
	}
}

// usage is a mistake in how a command was called.
func usage(c *cobra.Command, format string, a ...any) error {
	return &usageError{message: fmt.Sprintf(format, a...), hint: "usage: " + c.UseLine() + "; more with --help"}
}
