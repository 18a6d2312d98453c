package operations

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// useEventSchemas sets schemas for a type with its own topics and for the first device's. The broker's
// process enforces them, also for a client that is connected, and identity's has the reasons.
func (s *separate) useEventSchemas() {
	const needsN = `{"required": ["n"]}`
	p := plant{t: s.t, server: s.server, api: s.api, config: s.dir("cli")}.newOrg("plain")
	p.call(http.MethodPost, "/types", object{"id": "meter", "mapping": object{"events": []string{"site/{device}/data"}}}, nil)
	bob := p.dial(p.user(object{"name": "bob"}))
	send := func(topic, payload string) error {
		return bob.Publish(s.t.Context(), client.Message{Topic: topic, Payload: []byte(payload), QoS: 1})
	}
	require.OK(s.t, send("site/m1/data", "{}"))
	p.call(http.MethodPut, "/types/meter/schema", object{"schema": needsN, "on_invalid": "refuse"}, nil)
	require.Eventually(s.t, 2*server.StartTime, "a refusal", func() bool { return send("site/m1/data", "{}") != nil })
	require.OK(s.t, send("site/m1/data", `{"n": 1}`))
	require.Eventually(s.t, 2*server.StartTime, "the reason", func() bool { return strings.Contains(p.prints("", "explain", "refusals"), "it lacks n") })
	p.prints(`(?s)Invalid events: +refused\n.*"required"`, "type", "schema", "show", "meter")

	// It checks what the type's decoder makes of a payload.
	p.prints("Layout", "type", "decoder", "set", "meter", "--layout", "n:u8")
	require.Eventually(s.t, 2*server.StartTime, "a decoded event", func() bool { return send("site/m1/data", "\x01") == nil })
	p.prints("no longer decoded", "type", "decoder", "delete", "meter", "--yes")
	require.Eventually(s.t, 2*server.StartTime, "the end of decoding", func() bool { return send("site/m1/data", "\x01") != nil })

	// The schema follows the type's topics.
	p.prints("hall", "type", "set", "meter", "--events", "hall/{device}")
	require.Eventually(s.t, 2*server.StartTime, "the new topics", func() bool { return send("hall/m1", "{}") != nil })
	require.OK(s.t, send("site/m1/data", "{}"))
	p.prints("no longer checked", "type", "schema", "delete", "meter", "--yes")
	require.Eventually(s.t, 2*server.StartTime, "the end of the checks", func() bool { return send("hall/m1", "{}") == nil })

	schema := object{"schema": needsN, "on_invalid": "refuse", "events": []string{"checked"}}
	s.api.Call(http.MethodPut, s.firstSchema(), schema, nil)
}

func (s *separate) firstSchema() string {
	return "/orgs/" + s.first.Org + "/types/" + s.first.Device.Type + "/schema"
}

// refusesInvalidEvent checks that the schema of the first device's type is in force.
func (s *separate) refusesInvalidEvent() {
	d := s.first.Device
	require.Eventually(s.t, 2*server.StartTime, "a refused event", func() bool {
		err := publish(s.server, "d:"+s.first.Org+":"+d.Type+":"+d.ID, "use-token-auth", d.Token, "iot-2/evt/checked/fmt/json", "{}")
		return err != nil && strings.Contains(s.do("explain", "refusals", "--org", s.first.Org), "it lacks n")
	})
}
