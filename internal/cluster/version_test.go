package cluster

import (
	"errors"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

func recode[T any](t *testing.T, v any) T {
	t.Helper()
	encoded, err := rpc.Marshal(v)
	require.OK(t, err)
	decoded, err := rpc.Unmarshal[T](encoded)
	require.OK(t, err)
	return decoded
}

func TestVersionIsNegotiated(t *testing.T) {
	type fields = map[string]any
	for name, tc := range map[string]struct {
		sent any
		want clusterVersion
	}{
		"f921f4f":      {fields{}, versionRelay},
		"sessions":     {fields{"Sessions": true}, versionSessions},
		"placement":    {fields{"Sessions": true, "RosterVersion": 7}, versionPlacement},
		"2164bd56":     {fields{"Sessions": true, "RosterVersion": 7, "Regions": true}, versionRegions},
		"heartbeats":   {fields{"Sessions": true, "RosterVersion": 7, "Regions": true, "Heartbeats": true}, versionHeartbeats},
		"this release": {ownStamp, ownVersion},
		"the next one": {fields{"ClusterVersion": ownVersion + 1}, ownVersion},
	} {
		r := recode[report](t, tc.sent)
		if got := r.negotiated(); got != tc.want {
			t.Errorf("%s: version %d, want %d", name, got, tc.want)
		}
	}
}

func TestApplicantNeedsOnlyTheVersionInUse(t *testing.T) {
	placed := &roster{Placement: make([]placedGroup, 1)}
	require.OK(t, new(roster).checkApplicant(application{}))
	require.OK(t, placed.checkApplicant(recode[application](t, map[string]bool{"Places": true})))
	if err := placed.checkApplicant(application{}); !errors.Is(err, errOlderApplicant) {
		t.Errorf("a node without placement applies to a cluster with one: %v", err)
	}
}

func TestEarlierReleasesFindTheirFlags(t *testing.T) {
	type flags struct{ Sessions, Places, Regions, Heartbeats bool }
	for _, sent := range []any{report{versionStamp: ownStamp}, application{versionStamp: ownStamp}} {
		if got := recode[flags](t, sent); got != (flags{true, true, true, true}) {
			t.Errorf("%T has %+v", sent, got)
		}
	}
}
