package operations

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// useCommands queues a command in identity's process, and has it delivered and answered through the broker's.
func (s *separate) useCommands() {
	p := plant{t: s.t, server: s.server, api: s.api, config: s.dir("cli")}.newOrg("plain")
	topics := object{"events": []string{"data/{device}"}, "commands": []string{"cmd/{device}/{command}"}, "replies": []string{"reply/{device}"}}
	p.call(http.MethodPost, "/types", object{"id": "pump", "mapping": topics}, nil)
	p.call(http.MethodPost, "/devices", object{"type": "pump", "id": "p7"}, nil)
	p.prints("queued", "command", "send", "p7", "stop")
	device := p.dial(p.user(object{"name": "p7"}), "cmd/p7/+")
	device.gets("cmd/p7/stop", "{}")
	require.OK(s.t, device.Publish(s.t.Context(), client.Message{Topic: "reply/p7", Payload: []byte("stopped"), QoS: 1}))
	require.Eventually(s.t, 2*server.StartTime, "the reply", func() bool { return strings.Contains(p.prints("", "command", "list", "p7"), "succeeded") })
}
