package history

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestBooleansAreShownAsSent(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	h.mapMeters()
	h.publish("site/m1", 1, `{"count":1,"labelled":true,"open":true,"running":false}`)
	h.finish()
	require.OK(t, h.SetTypeDisplays(ctx, administrator, recordedOrg, "meter", map[string]Display{"labelled": {States: map[string]string{"1": "on"}}}))
	reader := h.readerOfAll()
	channels, err := reader.Channels(ctx, "meter:m1")
	require.OK(t, err)
	displays, err := reader.Displays(ctx, channels...)
	require.OK(t, err)
	var shown []string
	for _, c := range channels {
		last, err := c.Last(ctx)
		require.OK(t, err)
		shown = append(shown, displays[c.Name].Text(*last))
	}
	if !slices.Equal(shown, []string{"1", "on", "true", "false"}) {
		t.Errorf("the values are shown as %q", shown)
	}
	units, err := reader.Units(ctx, channels...)
	if stored := h.values("meter:m1"); err != nil || len(units) > 0 || !slices.Equal(stored, []string{"1", "1", "1", "0"}) {
		t.Errorf("stored are %q with the units %q, %v", stored, units, err)
	}
}
