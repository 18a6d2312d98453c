package operations

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// useState sets a value in identity's process, and has it delivered and reported through the broker's.
func (s *separate) useState() {
	p := plant{t: s.t, server: s.server, api: s.api, config: s.dir("cli")}.newOrg("plain")
	p.call(http.MethodPost, "/types", object{"id": "pump", "mapping": object{"state": "state/{device}"}}, nil)
	p.call(http.MethodPost, "/devices", object{"type": "pump", "id": "p7"}, nil)
	p.prints("lagging", "state", "set", "p7", "interval=30")
	device := p.dial(p.user(object{"name": "p7"}), "state/p7/delta")
	device.gets("state/p7/delta", `{"version":1,"state":{"interval":30}}`)
	require.OK(s.t, device.Publish(s.t.Context(), client.Message{Topic: "state/p7/reported", Payload: []byte(`{"interval":30}`), QoS: 1}))
	p.prints("caught up", "state", "show", "p7")
}
