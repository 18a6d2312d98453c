package cli

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/storage/resource"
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

func typeSchema(e *env) *cobra.Command {
	return group("schema", "The JSON Schema that a type's events must fit", typeSchemaSet(e), typeSchemaShow(e), typeSchemaDelete(e))
}

func typeSchemaSet(e *env) *cobra.Command {
	var in client.EventSchema
	var refuse bool
	c := newCommand("set TYPE FILE", "Check a type's events against the JSON Schema in a file", args(2, 2))
	c.Long = "Options that you leave out stay as they are. Without --refuse, an invalid event is accepted and listed by: keepmq explain refusals"
	c.Example = "  keepmq type schema set thermometer schema.json\n  keepmq type schema set thermometer schema.json --event status --refuse"
	c.Flags().BoolVar(&refuse, "refuse", false, "refuse invalid events; a client of MQTT 3.1.1 that sends one with QoS 1 or 2 is disconnected")
	c.Flags().StringArrayVar(&in.Events, "event", nil, "check only events with this name; may be repeated")
	keepsEvents := allEventsFlag(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		text, err := textfile.ReadText(a[1])
		if err != nil {
			return err
		}
		if !utf8.Valid(text) {
			return hint("save it as UTF-8", "%s is not valid UTF-8", a[1])
		}
		in.Schema = string(text)
		if refuse {
			in.OnInvalid = "refuse"
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		before, err := r.api().GetEventSchema(ctx, r.org, a[0])
		if err := resource.UnlessAbsent(err); err != nil {
			return err
		}
		takeIf(keepsEvents(), &in.Events, before.Events)
		takeIf(!c.Flags().Changed("refuse"), &in.OnInvalid, before.OnInvalid)
		return answerOf(r.api().PutEventSchema(ctx, r.org, a[0], in)).print(e, func(s client.EventSchema) error {
			return e.printSchemaFacts(a[0], s)
		})
	})
}

// allEventsFlag adds the flag that undoes --event. The result reports whether neither was given.
func allEventsFlag(c *cobra.Command) (keepsEvents func() bool) {
	all := c.Flags().Bool("all-events", false, "lift --event")
	c.MarkFlagsMutuallyExclusive("event", "all-events")
	return func() bool { return !*all && !c.Flags().Changed("event") }
}

func (e *env) printSchemaFacts(typ string, s client.EventSchema) error {
	for _, warning := range s.Warnings {
		e.note("%s", warning)
	}
	outcome := "accepted and reported"
	if s.OnInvalid == "refuse" {
		outcome = "refused"
	}
	return e.facts("Type", typ, "Checks", first(strings.Join(s.Events, ", "), "all events"), "Invalid events", outcome)
}

func typeSchemaShow(e *env) *cobra.Command {
	c := newCommand("show TYPE", "Show a type's schema", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.api().GetEventSchema(ctx, r.org, a[0])).print(e, func(s client.EventSchema) error {
			if err := e.printSchemaFacts(a[0], s); err != nil {
				return err
			}
			var text strings.Builder
			for line := range strings.Lines(strings.ReplaceAll(s.Schema, "\t", "    ")) {
				text.WriteString(printable(strings.TrimRight(line, "\r\n")) + "\n")
			}
			_, err := fmt.Fprint(e.out, "\n", text.String())
			return err
		})
	})
}

func typeSchemaDelete(e *env) *cobra.Command {
	return deleteCommandSaying(e, "delete TYPE", "Stop checking a type's events", op.DeleteEventSchema,
		"the schema of device type", "The events of device type %s are no longer checked.")
}
