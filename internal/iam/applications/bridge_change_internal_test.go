package applications

import "testing"

// A session that an earlier release has made with MQTT 3.1.1 would echo, so topics go both ways only in a new one.
func TestBothWaysNeedsTheBridgeBit(t *testing.T) {
	earlier := Bridge{Name: "site", BridgeSettings: BridgeSettings{Address: "mq.example.com:8883", Client: "site-4", MQTTVersion: BridgeMQTT311}}
	for _, tt := range []struct {
		bit     bool
		client  string
		allowed bool
	}{{false, "site-4", false}, {false, "site-5", true}, {true, "site-4", true}} {
		before := earlier
		before.BridgeBit = tt.bit
		change := BridgeChange{BridgeSettings: earlier.BridgeSettings}
		change.Client, change.Routes = tt.client, []BridgeRoute{{Direction: BridgeBoth, Filter: "#", QoS: 1}}
		if _, err := change.applyTo(before); (err == nil) != tt.allowed {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
