package mgmt

import (
	"encoding/json"
	"testing"
)

// Whatever a device says, it is answered by an id that it gave, or not at all.
func FuzzSaid(f *testing.F) {
	for _, s := range []string{
		`{"d":{"lifetime":3600,"supports":{"deviceActions":true}},"reqId":"a"}`,
		`{"d":{"fields":[{"field":"mgmt.firmware","value":{"state":1}}]}}`,
		`{"rc":202,"message":"","reqId":"a\"b"}`, `{"reqId":7}`, `{"d":7,"reqId":"x"}`, `[]`, ``, `null`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		x, err := decode(payload)
		if err == nil {
			if f, err := x.firmware(); err == nil && len(f.Version) > maxParameter {
				t.Errorf("a version of %d bytes", len(f.Version))
			}
		}
		if x.ReqID == nil {
			return
		}
		var id string
		if err := json.Unmarshal(x.ReqID, &id); err != nil || id == "" {
			t.Errorf("%q is no id: %v", x.ReqID, err)
		}
	})
}
