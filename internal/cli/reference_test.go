package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keepmq/keepmq/internal/base/reftest"
	"github.com/keepmq/keepmq/internal/server/config"
)

func TestReference(t *testing.T) {
	t.Parallel()
	program := root(newEnv(strings.NewReader(""), io.Discard, io.Discard))
	program.InitDefaultHelpCmd()
	program.InitDefaultCompletionCmd()

	var page reftest.Page
	page.Add("# Commands",
		"This page lists every command of `keepmq` with its flags; `--help` after a command prints the same. "+
			"[The command line](command-line.md) explains signing in, naming devices and use in scripts. "+
			"The small program `keepmq-edge` takes the flags of [`keepmq edge`](#keepmq-edge).")
	page.Table("Subject", "Commands")
	for _, group := range program.Groups() {
		var links []string
		for _, command := range commandsBelow(program, group.ID) {
			links = append(links, "["+reftest.Code(command.Name())+"]("+commandAnchor(command)+")")
		}
		page.Row(group.ID, strings.Join(links, ", "))
	}
	page.Add("## Flags of every command")
	addFlags(t, &page, program)
	for _, group := range program.Groups() {
		page.Add("## " + group.ID)
		for _, command := range commandsBelow(program, group.ID) {
			addCommand(t, &page, command, "###")
		}
	}
	page.Check(t, "commands.md")
}

// commandsBelow returns the subcommands that the help shows, those of one group unless group is empty.
func commandsBelow(parent *cobra.Command, group string) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(command *cobra.Command) bool {
		return command.Hidden || command.Deprecated != "" || group != "" && command.GroupID != group
	})
}

func commandAnchor(command *cobra.Command) string {
	return "#" + strings.ReplaceAll(command.CommandPath(), " ", "-")
}

// addCommand describes a command and all those below it.
func addCommand(t *testing.T, page *reftest.Page, command *cobra.Command, heading string) {
	page.Add(heading + " " + command.CommandPath())
	if command.Short == "" {
		t.Errorf("%s needs a description", command.CommandPath())
	}
	if !strings.HasPrefix(command.Long, command.Short) {
		page.Add(reftest.Sentence(command.Short))
	}
	if command.Name() == "completion" {
		// The library's own help is long, and depends on the shell.
		page.Code("keepmq completion bash|zsh|fish|powershell")
		return
	}
	addDescription(page, command.Long)
	below := commandsBelow(command, "")
	if len(below) == 0 || command.HasAvailableLocalFlags() {
		page.Code(strings.TrimSuffix(command.UseLine(), " [flags]"))
	}
	addFlags(t, page, command)
	if command.Example != "" {
		page.Add("For example:")
		page.Code(strings.ReplaceAll(strings.TrimPrefix(command.Example, "  "), "\n  ", "\n"))
	}
	for _, child := range below {
		addCommand(t, page, child, "####")
	}
}

// addDescription turns a help text into paragraphs. Those with indented lines or columns keep their layout.
func addDescription(page *reftest.Page, help string) {
	help, hasKeys := strings.CutSuffix(strings.TrimSpace(help), strings.TrimSpace(config.Describe()))
	for paragraph := range strings.SplitSeq(strings.TrimSpace(help), "\n\n") {
		switch {
		case paragraph == "":
		case strings.Contains(paragraph, "  "):
			page.Code(paragraph)
		default:
			page.Add(reftest.Text(paragraph))
		}
	}
	if hasKeys {
		page.Add("See [Configuration](configuration.md).")
	}
}

// addFlags lists the flags that a command defines itself.
func addFlags(t *testing.T, page *reftest.Page, command *cobra.Command) {
	if !command.HasAvailableLocalFlags() {
		return
	}
	page.Table("Flag", "Meaning")
	command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden {
			return
		}
		argument, usage := pflag.UnquoteUsage(flag)
		if usage == "" {
			t.Errorf("%s --%s needs a description", command.CommandPath(), flag.Name)
		}
		name := strings.TrimSpace("--" + flag.Name + " " + argument)
		if flag.Shorthand != "" {
			name = "-" + flag.Shorthand + ", " + name
		}
		meaning := reftest.Text(usage)
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, flag.DefValue) {
			meaning += " (default: " + reftest.Code(flag.DefValue) + ")"
		}
		page.Row(reftest.Code(name), meaning)
	})
}
