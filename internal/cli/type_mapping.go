package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// mappingFlags are the flags that describe a type's topics.
type mappingFlags struct {
	given        client.Mapping
	offlineAfter time.Duration
	keep         bool // the templates that the type has
}

func (f *mappingFlags) add(c *cobra.Command) {
	var presets []string
	for _, p := range mapping.Presets {
		presets = append(presets, p.Name)
	}
	flags, m := c.Flags(), &f.given
	flags.StringVar(&m.Preset, "preset", "", "the topics and payloads of: "+strings.Join(presets, ", "))
	flags.StringVar(&m.Prefix, "prefix", "", "the levels with which the preset's topics begin, if they are not the usual ones")
	flags.StringArrayVar(&m.Events, "events", nil, "a template of event topics, such as 'site/+/{device}/data' or 'home/{device}/{channel}'; may be repeated")
	flags.StringArrayVar(&m.Presence, "presence", nil, "a template of topics that say online or offline, such as 'site/{device}/status'")
	flags.StringArrayVar(&m.Commands, "commands", nil, "a template of command topics, such as 'site/cmd/{device}/{command}'")
	flags.StringArrayVar(&m.Replies, "replies", nil, "a template of topics on which devices reply to commands, such as 'site/reply/{device}/{command}'")
	flags.StringVar(&m.State, "state", "", "the template with which the topics of desired state begin, such as 'site/state/{device}'")
	flags.BoolVar(&m.AWSShadow, "aws-shadow", false, "give each device the topics of AWS IoT's shadow service, with its id as the thing's name")
	flags.StringArrayVar(&m.Ignore, "ignore", nil, "a filter of topics that belong to no device, and are not recorded")
	flags.StringVar(&m.Online, "online", "", "the presence payload for online, if it is not a usual one")
	flags.StringVar(&m.Offline, "offline", "", "the presence payload for offline, if it is not a usual one")
	flags.Var(duration.NewFlag(&f.offlineAfter, 0), "offline-after", "a device is offline after this much silence, not when its connection ends")
	flags.StringVar(&m.TimeField, "time-field", "", "the field with an event's time, such as meta.measured, if it is not ts, time or timestamp; none: use arrival")
	flags.Int64Var(&m.Register, "register", mapping.DefaultRegister, "register unknown devices until the type has this many; 0: never")
	flags.StringVar(&m.Where, "where", "", "take only the new devices that meet a condition, so that other types can share the preset's topics")
	flags.StringArrayVar(&m.Adopt, "adopt", nil, "a tag that becomes metadata of a new device, such as tags.site; may be repeated")
	flags.BoolVar(&m.ConvertIds, "convert-ids", false, "make ids from names that are not valid ones, such as those with blanks")
	flags.BoolVar(&m.Confine, "confine", false, "limit each device's own credential to its own topics")
	if c.Name() == "set" {
		flags.BoolVar(&f.keep, "add", false, "add the given templates to those that the type has, instead of replacing them")
	}
	_ = c.RegisterFlagCompletionFunc("preset", cobra.FixedCompletions(presets, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
}

// over applies the given flags to m, and reports whether any flag was given.
func (f *mappingFlags) over(c *cobra.Command, m client.Mapping) (client.Mapping, bool) {
	changed := false
	given := func(name string) bool {
		changed = changed || c.Flags().Changed(name)
		return c.Flags().Changed(name)
	}
	if given("preset") {
		m = client.Mapping{Preset: f.given.Preset, Register: m.Register, KnownOnly: m.KnownOnly, Confine: m.Confine, Where: m.Where}
	}
	if given("prefix") { // the preset fills these in again
		m.Prefix, m.Events, m.Presence, m.Commands, m.Metadata, m.Ignore = f.given.Prefix, nil, nil, nil, nil, nil
	}
	takeIf(given("events"), &m.Events, f.templates(m.Events, f.given.Events))
	takeIf(given("presence"), &m.Presence, f.templates(m.Presence, f.given.Presence))
	takeIf(given("commands"), &m.Commands, f.templates(m.Commands, f.given.Commands))
	takeIf(given("replies"), &m.Replies, f.templates(m.Replies, f.given.Replies))
	takeIf(given("ignore"), &m.Ignore, f.templates(m.Ignore, f.given.Ignore))
	takeIf(given("state"), &m.State, f.given.State)
	takeIf(given("aws-shadow"), &m.AWSShadow, f.given.AWSShadow)
	takeIf(given("online"), &m.Online, f.given.Online)
	takeIf(given("offline"), &m.Offline, f.given.Offline)
	takeIf(given("offline-after"), &m.OfflineAfterSeconds, int64((f.offlineAfter+time.Second-1)/time.Second))
	takeIf(given("time-field"), &m.TimeField, f.given.TimeField)
	takeIf(given("register"), &m.Register, f.given.Register)
	takeIf(given("register"), &m.KnownOnly, f.given.Register == 0)
	takeIf(given("where"), &m.Where, f.given.Where)
	takeIf(given("adopt"), &m.Adopt, f.templates(m.Adopt, f.given.Adopt))
	takeIf(given("convert-ids"), &m.ConvertIds, f.given.ConvertIds)
	takeIf(given("confine"), &m.Confine, f.given.Confine)
	return m, changed
}

// templates returns the topic templates of one role after its flag was given. A single empty value removes them all.
func (f *mappingFlags) templates(before, given []string) (after []string) {
	if f.keep {
		after = slices.Clone(before)
	}
	for _, template := range given {
		if template != "" && !slices.Contains(after, template) {
			after = append(after, template)
		}
	}
	return after
}

// mappingFacts returns the names and values that describe a mapping, which may be empty.
func mappingFacts(m client.Mapping) []string {
	if isZero(m) {
		return nil
	}
	registers, silence := "no new devices", ""
	if !m.KnownOnly {
		registers = "up to " + strconv.FormatInt(m.Register, 10) + " devices"
	}
	if m.OfflineAfterSeconds > 0 {
		silence = (time.Duration(m.OfflineAfterSeconds) * time.Second).String() + " of silence"
	}
	yes := map[bool]string{true: "yes"}
	return []string{
		"Preset", m.Preset, "Events", strings.Join(m.Events, "  "), "Presence", strings.Join(m.Presence, "  "),
		"Commands", strings.Join(m.Commands, "  "), "Replies", strings.Join(m.Replies, "  "),
		"State", m.State, "AWS shadow", yes[m.AWSShadow],
		"Metadata", strings.Join(m.Metadata, "  "), "Ignores", strings.Join(m.Ignore, "  "),
		"Online", m.Online, "Offline", m.Offline, "Offline after", silence, "Time field", m.TimeField,
		"Registers", registers, "Where", m.Where, "Adopts", strings.Join(m.Adopt, "  "),
		"Converts ids", yes[m.ConvertIds], "Confines", yes[m.Confine],
	}
}

// printMappedType prints a type that has just been given a mapping, and what happens next.
func (e *env) printMappedType(ctx context.Context, r *remote, t client.DeviceType) error {
	if err := e.printType(t); err != nil || isZero(t.Mapping) {
		return err
	}
	history, err := r.api().GetRecording(ctx, r.org)
	if err != nil {
		return nil //nolint:nilerr // the type is stored, so the command has succeeded
	}
	if history.Enabled != nil && *history.Enabled {
		e.note("Devices appear in keepmq device list when they publish, and their readings are recorded.")
	} else {
		e.note("Devices appear in keepmq device list when they publish. To record their readings, run: keepmq history enable")
	}
	return nil
}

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
