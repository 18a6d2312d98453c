package console

import (
	"net/url"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

func TestPanelFormKeepsConditionsAndRankings(t *testing.T) {
	form := readPanelForm(url.Values{"kind": {"bar"}, "scope": {"type=meter", "device=a"}, "channel": {"kw", "kw"},
		"where": {`id != "a"`, `id != "a"`}, "combine": {"top", ""}, "limit": {"3", "3"}})
	want := []dashboard.PanelSource{{Type: "meter", Channel: "kw", Where: `id != "a"`, Combine: "top", Limit: 3}, {Device: "a", Channel: "kw"}}
	if got := form.chosenSources(); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}
