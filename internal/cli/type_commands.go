package cli

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

func typeCommands(e *env) *cobra.Command {
	return group("commands", "The commands that a type's devices take", typeCommandsSet(e), typeCommandsShow(e), typeCommandsDelete(e))
}

func typeCommandsSet(e *env) *cobra.Command {
	c := newCommand("set TYPE FILE", "Declare a type's commands; all others are then refused", args(2, 2))
	c.Long = "The file is JSON such as\n\n" + `  {"commands": [{"name": "stop", "schema": {"required": ["ramp"]}}, {"name": "reboot"}]}`
	return withRun(c, func(ctx context.Context, a []string) error {
		text, err := textfile.ReadText(a[1])
		if err != nil {
			return err
		}
		if !utf8.Valid(text) {
			return hint("save it as UTF-8", "%s is not valid UTF-8", a[1])
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		in := client.TypeCommands{Declaration: string(text)}
		return answerOf(r.api().PutTypeCommands(ctx, r.org, a[0], in)).print(e, func(d client.TypeCommands) error {
			for _, warning := range d.Warnings {
				e.note("%s", warning)
			}
			return e.facts("Type", a[0], "Commands", first(strings.Join(d.Names, ", "), "any"))
		})
	})
}

func typeCommandsShow(e *env) *cobra.Command {
	print := func(d client.TypeCommands) error {
		var text strings.Builder
		for line := range strings.Lines(strings.ReplaceAll(d.Declaration, "\t", "    ")) {
			text.WriteString(printable(strings.TrimRight(line, "\r\n")) + "\n")
		}
		_, err := fmt.Fprint(e.out, text.String())
		return err
	}
	return showCommand(e, "show TYPE", "Print the declaration of a type's commands", op.GetTypeCommands, print)
}

func typeCommandsDelete(e *env) *cobra.Command {
	return deleteCommandSaying(e, "delete TYPE", "Let a type's devices be sent any command", op.DeleteTypeCommands,
		"the declared commands of device type", "Devices of type %s may be sent any command.")
}
