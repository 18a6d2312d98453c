package mapping

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func withPresets(t *testing.T, types map[string]Mapping) *Table {
	t.Helper()
	whole := map[string]*Mapping{}
	for typ, m := range types {
		m, err := m.WithPreset()
		require.OK(t, err)
		whole[typ] = &m
	}
	table, err := NewTable(whole)
	require.OK(t, err)
	return table
}

func TestSharing(t *testing.T) {
	table := withPresets(t, map[string]Mapping{
		"plug":   {Preset: "tasmota"},
		"bulb":   {Preset: "tasmota", Where: `model = "Bulb"`, Register: 5},
		"switch": {Preset: "tasmota", Where: `model = "Switch"`},
		"shed":   {Preset: "tasmota", Prefix: "shed"},
	})
	for _, typ := range []string{"plug", "bulb", "switch"} {
		require.OK(t, table.Check(typ))
		if got := table.Sharing(typ); !slices.Equal(got, []string{"plug", "bulb", "switch"}) {
			t.Errorf("%s shares with %q", typ, got)
		}
		commands := table.CommandTopics(typ, "a", "POWER")
		if len(commands) != 1 || commands[0].Name.String() != "cmnd/a/POWER" || !table.HasEvent(typ, "STATE") || len(table.EventFilters(typ)) == 0 {
			t.Errorf("%s has the commands %v, and the events %q", typ, commands, table.EventFilters(typ))
		}
		if own := table.OwnTopics(typ, "a"); len(own) == 0 || !slices.Equal(own, table.OwnTopics("plug", "a")) {
			t.Errorf("%s has the topics %v", typ, own)
		}
	}
	if got := table.Sharing("shed"); !slices.Equal(got, []string{"shed"}) {
		t.Errorf("shed shares with %q", got)
	}
	name, err := topic.ParseName("tele/a/STATE")
	require.OK(t, err)
	if match, _ := table.Match(name); match.Type != "plug" {
		t.Errorf("got %+v", match)
	}
}

func TestSharingIsRefused(t *testing.T) {
	for name, second := range map[string]Mapping{
		"no condition":  {Preset: "tasmota"},
		"other topics":  {Preset: "tasmota", Where: `id = "a"`, Replies: []string{"reply/{device}"}},
		"other rights":  {Preset: "tasmota", Where: `id = "a"`, Confine: true},
		"other devices": {Preset: "tasmota", Where: `id = "a"`, ConvertIDs: true},
	} {
		for _, typ := range []string{"a", "z"} {
			table := withPresets(t, map[string]Mapping{"plug": {Preset: "tasmota"}, "bulb": {Preset: "tasmota", Where: `id = "b"`}, typ: second})
			if err := table.Check(typ); err == nil || !strings.Contains(err.Error(), "--where") {
				t.Errorf("%s, as %s: %v", name, typ, err)
			}
		}
	}
	for want, m := range map[string]Mapping{
		"only the topics of a preset": {Events: []string{"a/{device}"}, Where: `id = "a"`},
		"desired state":               {Preset: "tasmota", State: "state/{device}", Where: `id = "a"`},
		"have tags":                   {Preset: "tasmota", Adopt: []string{"tags.site"}},
		"is no tag":                   {Preset: "chirpstack", Adopt: []string{"object.site"}},
		"at most 10 tags":             {Preset: "chirpstack", Adopt: slices.Repeat([]string{"tags.site"}, 11)},
	} {
		m, err := m.WithPreset()
		require.OK(t, err)
		if err := m.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
