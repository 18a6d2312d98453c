package route

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
)

func TestRoutesSeeDecodedPayloads(t *testing.T) {
	f := start(t)
	require.OK(t, f.registry.Devices.SetDecoder(t.Context(), root, ours, "meter", &decoder.Definition{Layout: "n:u8"}))
	const copied, readings = "topic:copy", "influxdb://localhost/plant"
	for _, c := range []struct {
		spec    Spec
		payload string
		verdict delivery.Verdict
		want    string
	}{
		{Spec{To: copied, Where: "n = 97"}, "a", delivery.Deliver, "<a>"},
		{Spec{To: copied, Where: "n = 97"}, "b", delivery.Filter, ""},
		{Spec{To: copied, Where: "n = 97"}, "ab", delivery.Reject, "too long"},
		{Spec{To: copied, Where: `$deviceType = "meter"`}, "ab", delivery.Deliver, "<ab>"},
		{Spec{To: copied, Transform: "$"}, "a", delivery.Deliver, `<{"n":97}>`},
		{Spec{To: readings}, "a", delivery.Deliver, "[97]"},
		{Spec{To: readings}, "ab", delivery.Reject, "too long"},
	} {
		c.spec.From = "site/#"
		trials, err := f.Preview(t.Context(), f.owner, ours, c.spec, &Sample{Topic: meter1, Payload: []byte(c.payload)})
		require.OK(t, err)
		got := fmt.Sprintf("<%s> %v %s", trials[0].Message.Payload, trials[0].Message.Readings, trials[0].Reason)
		if trials[0].Verdict != c.verdict || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %v %s", c, trials[0].Verdict, got)
		}
	}
}
