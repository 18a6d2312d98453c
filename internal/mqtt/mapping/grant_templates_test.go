package mapping

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A grant finds the same device in a topic as the table does, for any choice of presets.
func TestGrantTemplatesAgreeWithTheTable(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		types := map[string]*Mapping{}
		for _, preset := range rapid.SliceOfN(rapid.SampledFrom(Presets), 1, 5).Draw(rt, "presets") {
			m, err := Mapping{Preset: preset.Name}.WithPreset()
			require.OK(t, err)
			types[preset.Name] = &m
		}
		table, err := NewTable(types)
		require.OK(t, err)
		words := rapid.SampledFrom([]string{"pump", "Küche 1", "a.b", "", "set", "tele", "bridge", "status", "shellies", "announce"})
		for range 20 {
			levels := strings.Split(rapid.SampledFrom(table.entries).Draw(rt, "entry").filter.String(), "/")
			for i, level := range levels {
				if level == "+" || level == "#" {
					levels[i] = words.Draw(rt, "level")
				}
			}
			name, err := topic.ParseName(strings.Join(append(levels, rapid.SliceOfN(words, 0, 1).Draw(rt, "more")...), "/"))
			if err != nil {
				continue
			}
			want := ""
			match, _ := table.Match(name)
			if id, valid := table.deviceID(match.Type, match.Device); valid && match.Role != Ignore {
				want = id
			}
			got := auth.MapTopic(table.GrantTemplates(), name)
			if got.ID != want || want != "" && !slices.Contains(got.Types, match.Type) {
				rt.Fatalf("%s: a grant finds %+v, and the table %+v", name, got, match)
			}
		}
	})
}
