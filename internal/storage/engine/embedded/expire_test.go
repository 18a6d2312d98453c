package embedded_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// Shared messages of an expired session count as dropped only if no other member gets them.
func TestExpiredMemberCountsWhatNobodyGets(t *testing.T) {
	for hasHeir, want := range map[bool]int64{false: 5, true: 2} {
		synctest.Test(t, func(t *testing.T) {
			o := options(vfs.NewMem())
			o.LimitLog = quota.NewLog(nil)
			e := require.Value(embedded.Open(t.Context(), o))
			defer e.Close()
			join := func(name string) engine.Session {
				s := claim(t, e, name, time.Hour, &quiet{})
				require.OK(t, s.SetRecipient(t.Context(), engine.Recipient{OrgGroups: true, Window: 100}))
				jobs := engine.Subscription{Filter: require.Value(topic.ParseFilter("jobs")), QoS: 1, Group: "g"}
				require.Value(s.Subscribe(t.Context(), []engine.Subscription{jobs}))
				return s
			}
			absent := join("absent")
			subscribe(t, absent, "own", 1)
			require.OK(t, absent.Close(t.Context(), engine.Close{Expiry: time.Hour}))
			for _, name := range []string{"jobs", "own", "jobs", "own", "jobs"} {
				require.OK(t, publishWait(e, msg(t, name, "m", 1)))
			}
			if hasHeir {
				join("heir")
			}
			time.Sleep(2 * time.Hour)
			events := o.LimitLog.Events("a")
			if len(events) != 1 || events[0].Limit != quota.ClientSessionExpiry || events[0].Count != want {
				t.Errorf("with an heir: %v; the events are %+v", hasHeir, events)
			}
		})
	}
}
