package partitioned

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// The offset 0 resets a position, so it must differ from none, also for a role of another release.
func TestRoleRequestKeepsOffsetZero(t *testing.T) {
	for _, at := range []*uint64{nil, new(uint64)} {
		sent, err := rpc.Marshal(request{At: at})
		require.OK(t, err)
		got, err := rpc.Unmarshal[struct{ At *uint64 }](sent)
		require.OK(t, err)
		if (got.At == nil) != (at == nil) {
			t.Errorf("sent %v, got %v", at, got.At)
		}
	}
}
