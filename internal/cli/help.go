package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// everydayCommands are the commands that keepmq --help lists. With the lines around them they fit a terminal of 80 by 24.
var everydayCommands = [][2]string{
	{"serve", "Run the server"},
	{"login", "Sign in to a server"},
	{"device", "Create, find and change devices"},
	{"type", "Say what devices of one kind have in common"},
	{"group", "Keep devices in groups"},
	{"pub", "Publish a message"},
	{"sub", "Print messages as they arrive"},
	{"history", "Query and export readings"},
	{"alarm", "See alarms, and set their rules"},
	{"command", "Send commands to devices"},
	{"job", "Act on many devices at once"},
	{"app", "Give an application an API key"},
	{"member", "Invite people to an organisation"},
	{"explain", "Find out why a client was refused"},
	{"backup", "Back the server up"},
	{"manual", "Read the manual"},
}

// shortenHelp makes the program's help list only the everyday commands; keepmq help commands lists all. No help shows aliases.
func shortenHelp(root *cobra.Command) {
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if gt (len .Aliases) 0}}", "{{if false}}", 1))
	all := &cobra.Command{Use: "commands", Hidden: true, Args: args(0, 0), RunE: func(c *cobra.Command, _ []string) error { return c.Help() }}
	root.AddCommand(all)
	usual := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, a []string) {
		switch c {
		case root:
			printEverydayHelp(root)
		case all:
			usual(root, a)
		default:
			usual(c, a)
		}
	})
}

func printEverydayHelp(root *cobra.Command) {
	w := root.OutOrStdout()
	fmt.Fprintf(w, "%s\nUsage: keepmq NOUN VERB, where most nouns have list, show, create, set, delete\n\n", root.Short)
	for _, command := range everydayCommands {
		fmt.Fprintf(w, "  %-9s %s\n", command[0], command[1])
	}
	fmt.Fprint(w, "\nAll commands, and their common flags:  keepmq help commands\nThe verbs and flags of one:            keepmq device --help\n")
}
