package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// Somebody sees messages as they come, publishes some and explores the topics, with no more
// rights than their own, until they sign out.
func TestLive(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	compare(t, run(t, s, "live.mjs", map[string]any{"org": s.Org, "device": map[string]string{"type": s.Device.Type, "id": s.Device.ID, "token": s.Device.Token}}), map[string]string{
		"message":   `["iot-2/type/sensor/id/sensor-1/evt/status/fmt/json","QoS 1","{\"celsius\":21.5}","{\n  \"celsius\": 21.5\n}"]`,
		"binary":    `"0000  00 ff 68 69                                      ..hi"`,
		"exactly":   `"QoS 2"`,
		"markup":    `["<img src=x onerror=window.pwned=1>",null]`,
		"refused":   `["Not allowed to subscribe to \"#\"",1]`,
		"published": `["Sent. sensor-1 is online, and gets it if it subscribes to this command.","{\"on\":true}"]`,
		"lost": `["No device received this: there is no device sensor1 of type sensor.",` +
			`"No device received this: sensor-1 is online, but has no subscriptions."]`,
		"zone": `[true,true]`,
		"form": `["2020-01-02T03:04","2020-01-01T21:19:00Z"]`,

		"tree":         `["iot-2/type/sensor/id/sensor-1","evt","<b>/fmt/json","cold-2/fmt/json","cold-10/fmt/json","mon"]`,
		"numbers":      `["t.env › c 1.50","quoted 12","serial 18446744073709551615","door ON"]`,
		"digits":       `true`,
		"plot":         `["t.env › c","2.5"]`,
		"search":       `["iot-2/type/sensor/id/sensor-1/evt/cold-10/fmt/json"]`,
		"collapsed":    `3`,
		"topics wrong": `[]`,
		"bounds":       `{"cut":true,"deleted":true,"empty":["","a"],"first":[0,1,2],"ignored":5,"kept":"r","rate":10,"topics":100000}`,

		"not":        `true`,
		"wrong":      `[]`,
		"too wide":   `false`,
		"over":       `true`,
		"complaints": `[]`,
	})
}
