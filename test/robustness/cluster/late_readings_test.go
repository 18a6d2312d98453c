package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The backlog of an outage gives one alarm with its true times, and counts in a total, although leaders are killed during its upload.
func TestBacklogAcrossChangesOfLeader(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	n := s.nodes[0]
	const org = "/orgs/shops1"
	n.call("POST", "/orgs", object{"id": "shops1", "profile": "plain"}, nil)
	keepmq := func(args ...string) { n.keepmq(append(args, "--org", "shops1")...) }
	n.keepmq("org", "set", "shops1", "--partitions", "3", "--partition-by", "room/{key}/#", "--yes")
	n.call("PATCH", org+"/recording", object{"enabled": true}, nil)
	keepmq("type", "create", "room", "--events", "room/{device}", "--register", "10")
	keepmq("type", "channel", "room", "doors", "--formula", "($previous(doors) ?? 0) + opened")
	keepmq("alarm", "rule", "create", "Thaw", "--channel", "celsius", "--above", "8")
	user, now := n.newUser("shops1"), time.Now().Truncate(time.Second).UTC()
	send := func(via *node, celsius int, ages ...int) {
		c := via.client(user.as("shop"))
		for _, minutes := range ages {
			payload := fmt.Sprintf(`{"ts": %d, "celsius": %d, "opened": 1}`, now.Unix()-60*int64(minutes), celsius)
			require.EventuallyOK(t, timeout, "the reading is acknowledged", func() error { return c.publish("room/a", payload, false) })
		}
		_ = c.Close()
	}
	send(n, 4, 60, 1, 50)
	send(n, 20, 40, 30)
	send(n, 4, 20, 10)
	for _, choose := range []func() *node{func() *node { return s.leader(0) }, s.worker} {
		victim := choose()
		victim.kill()
		victim.start()
		s.healthy()
	}
	awaitTotal := func(want string) {
		require.EventuallyOK(t, timeout, "the total has every reading", func() error {
			return matches(`(?s)^[^\n]*\n([^\n]*\n){`+want+`}$`, n.keepmq("history", "export", "room:a", "doors", "--org", "shops1"))
		})
	}
	awaitTotal("7")
	send(n, 4, 0)
	awaitTotal("8")
	require.OK(t, matches(`,8\b[^\n]*\n$`, n.keepmq("history", "export", "room:a", "doors", "--org", "shops1")))
	require.EventuallyOK(t, timeout, "there is one alarm", func() error {
		var list struct {
			Items []struct{ Raised, Cleared time.Time }
		}
		err := n.do(s.token, "GET", org+"/alarms?all=true", nil, &list)
		if err != nil || len(list.Items) != 1 {
			return errors.Join(err, fmt.Errorf("the alarms are %v", list.Items))
		}
		a := list.Items[0]
		return expect(now.Sub(a.Raised) == 40*time.Minute && now.Sub(a.Cleared) == 20*time.Minute, "its times are %v", a)
	})
}
