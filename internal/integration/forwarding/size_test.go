package forwarding

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
)

func TestVariablesAreBounded(t *testing.T) {
	large := map[string]string{"a": `$pad("", 100000, "x")`}
	for name, r := range map[string]Request{
		"body":    {URL: "https://example.com", Body: strings.Repeat("{{a}}", 13_000)},
		"address": {URL: "https://example.com/" + strings.Repeat("{{a}}", 100)},
		"headers": {URL: "https://example.com", Headers: slices.Repeat([]Header{{"X", "{{{a}}}"}}, 50)},
	} {
		a := Action{Request: r}
		_, err := a.request(&Trigger{Variables: large}, nil, message{})
		if err == nil || !strings.Contains(err.Error(), "more than 1 MiB") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Fifty messages make 2,500 requests of an action, and fifty of a connector that each hold them all.
func TestRequestsAreBuiltOneAtATime(t *testing.T) {
	trigger := Trigger{Enabled: true, Interface: "*", Rule: "*", Kind: "*", Type: "*", Instance: "*",
		Variables: map[string]string{"a": `$pad("", 100000, "x")`}}
	action := &Action{Request: Request{Body: strings.Repeat("{{a}}", 10)}, Triggers: slices.Repeat([]Trigger{trigger}, maxWithin)}
	connector := &Connector{Destinations: slices.Repeat([]Destination{{Name: "d"}}, maxWithin),
		Rules: []Rule{{Enabled: true, Destination: "d", Type: "*", Event: "*"}}}
	m := message{topic: "iot-2/type/t/id/d/evt/e/fmt/json", payload: []byte(`{"a":"` + strings.Repeat("x", 20_000) + `"}`)}
	for _, j := range []planner{action, connector} {
		var before, after runtime.MemStats
		var first httpsend.Request
		runtime.ReadMemStats(&before)
		for r, err := range j.plan(slices.Repeat([]message{m}, atOnce)) {
			require.OK(t, err)
			first = r
			break
		}
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; len(first.Body) < 1e6 || allocated > 30<<20 {
			t.Errorf("%T: the first request has %d bytes, and took %d", j, len(first.Body), allocated)
		}
	}
}

func TestLargeMessagesAreSentInSeveralBatches(t *testing.T) {
	w := start(t)
	w.connect()
	const n = 5
	w.stop() // so that they wait in the queue together
	for range n {
		w.publish(ours, "iot-2/type/pump/id/d/evt/e/fmt/json", `"`+strings.Repeat("x", maxBatch/3)+`"`, 1)
	}
	w.close()
	w.open()
	for sent := 0; sent < n; {
		batch := len(w.next().documents(t))
		if batch > 2 {
			t.Errorf("a request has %d messages, each a third of the limit", batch)
		}
		sent += batch
	}
}
