package cluster

import (
	"testing"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

func recode[T any](t *testing.T, v any) T {
	t.Helper()
	encoded, err := rpc.Marshal(v)
	must(t, err)
	decoded, err := rpc.Unmarshal[T](encoded)
	must(t, err)
	return decoded
}

func TestVersionIsNegotiated(t *testing.T) {
	type fields = map[string]any
	for name, tc := range map[string]struct {
		sent any
		want clusterVersion
	}{
		"format 16":    {fields{"Sessions": true}, 0},
		"2164bd56":     {fields{"Sessions": true, "Places": true, "Regions": true}, version1},
		"this release": {ownStamp, ownVersion},
		"the next one": {fields{"ClusterVersion": ownVersion + 1}, ownVersion},
	} {
		if got := recode[report](t, tc.sent).negotiated(); got != tc.want {
			t.Errorf("%s: version %d, want %d", name, got, tc.want)
		}
		err := new(roster).checkApplicant(recode[application](t, tc.sent))
		if admitted := err == nil; admitted != (tc.want >= minVersion) {
			t.Errorf("%s applies: %v", name, err)
		}
	}
}

func TestVersion1FindsItsFlags(t *testing.T) {
	type flags struct{ Sessions, Places, Regions bool }
	for _, sent := range []any{report{versionStamp: ownStamp}, application{versionStamp: ownStamp}} {
		if got := recode[flags](t, sent); got != (flags{true, true, true}) {
			t.Errorf("%T has %+v", sent, got)
		}
	}
}
