package localmqtt

import (
	"testing"
)

func FuzzLocalMessage(f *testing.F) {
	for _, seed := range []string{"21.5", "ON", "\xff", "", `{"a":[1,{"b":null,"c":"2"}]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for path, v := range fields(payload) {
			switch v.(type) {
			case float64, bool, string:
			default:
				t.Errorf("%q is %T", path, v)
			}
		}
	})
}
