package limits

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestDefaultsGrowUnlessSet(t *testing.T) {
	const channels = quota.OrgHistoryChannels
	for _, c := range []struct{ devices, configured, own, want int64 }{
		{10, 0, 0, 1_000_000},
		{1_000_000, 0, 0, 50_000_000},
		{1_000_000, 1_000_000, 0, 1_000_000},
		{1_000_000, 0, 7, 7},
	} {
		r := &Service{configured: quota.FixedDefaults().With(channels, c.configured)}
		r.base = r.configured.Over(quota.Defaults())
		r.counts.Store(auth.OrgID("a"), deviceCount{c.devices, time.Now().Add(time.Hour)})
		r.cached.put(iam.LimitKey{Org: "a"}, quota.Limits{}.With(channels, c.own), 0)
		if got, err := r.Effective(t.Context(), "a"); err != nil || got.Get(channels) != c.want {
			t.Errorf("%+v: got %d, %v", c, got.Get(channels), err)
		}
	}
	for disk, want := range map[uint64]int64{32 << 30: 100 << 30, 4 << 40: 2 << 40} {
		if got := quota.ForDisk(disk).Over(quota.Defaults()); got.Get(quota.OrgHistoryBytes) != want {
			t.Errorf("a disk of %d bytes allows %d", disk, got.Get(quota.OrgHistoryBytes))
		}
	}
}
