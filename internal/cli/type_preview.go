package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

func typeSuggest(e *env) *cobra.Command {
	c := newCommand("suggest", "Suggest types for the topics that belong to no device", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().ListMappingSuggestions(ctx, r.org)).print(e, e.printSuggestions)
	})
}

func (e *env) printSuggestions(l client.ListMappingSuggestion) error {
	if len(l.Items) == 0 {
		e.note("There are no suggestions. Let the devices publish first, or name their topics: keepmq type create ID --events 'site/{device}/data'")
		return nil
	}
	var out strings.Builder
	for _, s := range l.Items {
		fmt.Fprintf(&out, "# %s, on topics such as %s\n", countOfDevices(s.Devices), printable(strings.Join(s.Examples, ", ")))
		fmt.Fprintf(&out, "%s\n\n", printable(e.createLine(s)))
	}
	if _, err := fmt.Fprint(e.out, out.String()); err != nil {
		return err
	}
	e.note("To see what one would do first, run it with preview in place of create.")
	return nil
}

func countOfDevices(n int64) string {
	switch n {
	case 0:
		return "devices that announce themselves"
	case 1:
		return "1 device"
	}
	return fmt.Sprintf("%d devices", n)
}

// createLine returns the command that creates a suggested type.
func (e *env) createLine(s client.MappingSuggestion) string {
	words := []string{"keepmq type create", shellWord(s.Type)}
	add := func(flag string, values ...string) {
		for _, v := range values {
			if v != "" {
				words = append(words, flag, shellWord(v))
			}
		}
	}
	add("--preset", s.Mapping.Preset)
	add("--events", s.Mapping.Events...)
	add("--presence", s.Mapping.Presence...)
	add("--commands", s.Mapping.Commands...)
	if s.Mapping.ConvertIds {
		words = append(words, "--convert-ids")
	}
	add("--org", e.org)
	return strings.Join(words, " ")
}

func typePreview(e *env) *cobra.Command {
	var flags mappingFlags
	var trial client.MappingTrial
	c := newCommand("preview ID", "Show what a mapping makes of live and retained messages, and change nothing", args(1, 1))
	c.Long = "The type need not exist. If it does, the flags change its mapping for the preview."
	c.Example = "  keepmq type preview meter --events 'site/+/{device}/data'\n  keepmq type preview plug --seconds 20"
	flags.add(c)
	c.Flags().Int64Var(&trial.Seconds, "seconds", 5, "how long to listen, 0 to 20")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		existing, missing := r.api().GetType(ctx, r.org, a[0])
		m, given := flags.over(c, existing.Mapping)
		unmapped := !given && isZero(m)
		if unmapped && missing != nil {
			return hint("give --preset or --events to preview a new type", "%w", missing)
		}
		if unmapped {
			return usage(c, "this type has no mapping; give --preset or --events")
		}
		trial.Type, trial.Mapping = a[0], m
		if !e.json && trial.Seconds > 0 {
			e.note("Listening for %d s…", trial.Seconds)
		}
		return answerOf(r.api().PreviewMapping(ctx, r.org, trial)).print(e, e.printPreview)
	})
}

func (e *env) printPreview(p client.MappingPreview) error {
	var rows [][]string
	for _, m := range p.Messages {
		rows = append(rows, []string{m.Topic, m.Device, meaningOf(m)})
	}
	if len(rows) == 0 {
		e.note("No message matched. Listen for longer with --seconds 20, or check the templates.")
	} else if err := e.table([]string{"TOPIC", "DEVICE", "MEANS"}, rows); err != nil {
		return err
	}
	for _, m := range p.Messages {
		for _, problem := range m.Problems {
			e.note("%s: %s", printable(m.Topic), printable(problem))
		}
	}
	if len(p.Unmatched) > 0 {
		e.note("These topics belong to no type: %s", printable(strings.Join(p.Unmatched, ", ")))
	}
	if p.Cut {
		e.note("There were more messages than are shown.")
	}
	return nil
}

// meaningOf says in a few words what a message is.
func meaningOf(m client.MappedMessage) string {
	var values []string
	for _, v := range m.Values {
		values = append(values, v.Channel+"="+v.Value+v.Unit)
	}
	switch {
	case len(values) > 0 && !m.Values[0].Time.IsZero():
		return safetext.Chars(strings.Join(values, " "), 100) + " at " + m.Values[0].Time.UTC().Format("2006-01-02 15:04:05 UTC")
	case len(values) > 0:
		return safetext.Chars(strings.Join(values, " "), 100)
	case len(m.Problems) > 0:
		return "a problem, see below"
	case m.Presence != "":
		return m.Presence
	case m.Role == "commands":
		return "a command, not recorded"
	}
	return "not recorded"
}
