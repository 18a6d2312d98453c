package config

import "testing"

func TestClientAddress(t *testing.T) {
	for address, valid := range map[string]bool{
		"": true, "west.example.org:8883": true, "[2001:db8::1]:443": true,
		"west.example.org": false, ":8883": false, "west:0": false, "0.0.0.0:8883": false, "mqtts://west:8883": false,
	} {
		c := Default()
		c.Cluster.ClientAddress = address
		if err := c.Validate(); (err == nil) != valid {
			t.Errorf("%q: %v", address, err)
		}
	}
}
