package localmqtt

import (
	"testing"
)

func FuzzLocalMessage(f *testing.F) {
	for _, seed := range []string{"21.5", "ON", "\xff", "", `{"a":[1,{"b":null,"c":"2"}]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for path, v := range parse(payload).values {
			switch sampleValue(v, false).(type) {
			case float64, int64, uint64, bool, string, nil:
			default:
				t.Errorf("%q is %T", path, v)
			}
		}
	})
}
