package twin

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
)

func TestMappingsReadDecodedEvents(t *testing.T) {
	t.Parallel()
	w := start(t)
	require.OK(t, w.Registry.Devices.SetDecoder(t.Context(), root, ours, "t", &decoder.Definition{Layout: "t:u8"}))
	x := w.configure(ours, Never, map[string]string{"temperature": "$event.t"})
	w.activate(ours)
	w.send(ours, "d", "e", "\x15", 1)
	w.becomes(ours, "d", x.logical, `{"count":0,"last":[],"temperature":21}`)
}
