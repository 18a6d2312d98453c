package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The page asks only for what the broker would grant.
func TestTopicsPageSubscribesByRole(t *testing.T) {
	f := start(t)
	plain := f.plainOrg(t)
	f.showsAsText(t, "/topics?org="+string(plain), "<code>#</code>")
	f.showsAsText(t, "/topics?filter=%3Cmarquee%3E/%23&org="+string(plain), "<code>&lt;marquee&gt;/#</code>")
	f.do(t, "GET", "/topics?filter=%23/a&org="+string(plain)).is(t, http.StatusBadRequest)

	path := "/topics?org=" + string(f.first.Org.ID)
	f.showsAsText(t, path, "/cmd/")
	f.showsAsText(t, path, "Publish to this topic")
	f.becomes(t, f.first.Org.ID, rbac.Viewer)
	if strings.Contains(f.do(t, "GET", path).body, "Publish to this topic") {
		t.Error("a viewer is offered to publish")
	}
	if page := f.do(t, "GET", path).is(t, http.StatusOK).says(t, "/evt/"); strings.Contains(page.body, "/cmd/") {
		t.Error("a viewer subscribes to commands")
	}
}

func TestCommandsToOfflineDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	const command = "iot-2/type/sensor/id/sensor-1/cmd/lamp/fmt/json"
	ask := func(name, qos, want string) {
		t.Helper()
		f.post(t, "/live/recipient", url.Values{"org": {string(org)}, "topic": {name}, "qos": {qos}}).is(t, http.StatusOK).says(t, want)
	}
	ask(command, "1", "has no session")
	ask("iot-2/type/sensor/id/sensor-1/evt/status/fmt/json", "1", `"text":""`)

	id := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.Device, ID: "sensor:sensor-1"}, Client: "d"}
	claimed, err := f.engine.Claim(t.Context(), engine.Claim{ID: id, Expiry: engine.Forever, Sink: idleSink{}})
	require.OK(t, err)
	filter, err := topic.ParseFilter(command)
	require.OK(t, err)
	_, err = claimed.Session.Subscribe(t.Context(), []engine.Subscription{{Filter: filter, QoS: 1}})
	require.OK(t, err)
	require.OK(t, claimed.Session.Close(t.Context(), engine.Close{Expiry: engine.Forever}))
	ask(command, "1", "waits in its session")
	ask(command, "0", "does not wait")
}
