package cluster

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Each event has n = 1. So a running total that has doubled or skipped one differs from the number of readings.
func TestRunningTotalAcrossChangesOfLeader(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	control, org := s.leader(0), s.initial.Org
	others := s.except(control)
	door := others[0]
	door.keepmq("org", "set", org, "--partitions", "3", "--yes")
	door.keepmq("type", "channel", "sensor", "total", "--org", org, "--formula", "($previous(total) ?? 0) + n * (metadata.factor ?? 1)")
	f := s.connectFleet(s.registerFleet(30), door)
	for _, victim := range []*node{control, others[1]} {
		f.start(round{Channel: "n", Times: 15, Rate: 100})
		before := f.start(round{}).Acknowledged
		require.EventuallyOK(t, timeout, "some events are acknowledged", func() error { return expect(f.start(round{}).Acknowledged > before+90, "too few") })
		victim.kill()
		f.awaitAcknowledged()
		victim.start()
		s.healthy()
	}
	f.start(round{Channel: "n", Times: 10, Rate: 100})
	door.keepmq("type", "channel", "sensor", "total", "--org", org, "--since", "1d") // while the devices send
	f.awaitAcknowledged()
	f.start(round{Channel: "last", Times: 1, Rate: 100})
	f.awaitRecorded(door, "last")
	sum := func(query string) string {
		var answer struct {
			Data struct {
				Result []struct{ Value [2]json.Number }
			}
		}
		door.call("GET", "/orgs/"+org+"/prometheus/api/v1/query?query="+url.QueryEscape("sum("+query+")"), nil, &answer)
		require.OK(t, expect(len(answer.Data.Result) == 1, "%s has no result", query))
		return answer.Data.Result[0].Value[1].String()
	}
	readings, values, total := sum("count_over_time(n[1h])"), sum("count_over_time(total[1h])"), sum("max_over_time(total[1h])")
	if values != readings || total != readings {
		t.Errorf("%s readings have given %s values, which add up to %s", readings, values, total)
	}
}
