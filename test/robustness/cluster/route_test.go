package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// The leader dies while it waits for PostgreSQL's answer. Its successor writes each acknowledged message once.
func TestRouteAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	db := routedb.Start(t)
	s := newIdleCluster(t, options{config: routedb.Allow})
	control := s.leader(0)
	other := s.except(control)[0]
	user := s.users[len(s.users)-1]
	routes := "/orgs/" + user.org + "/routes"
	other.call("POST", routes, db.Route("archive", "archived"), nil)

	var acked []string
	publish := func(n int) {
		c := other.client(user.as(s.name()))
		defer c.Close()
		for range n {
			payload := fmt.Sprint(len(acked))
			require.OK(t, c.publish("archived", payload, false))
			acked = append(acked, payload)
		}
	}
	arrived := func() {
		require.EventuallyOK(t, timeout, "the backlog is empty", func() error {
			var r struct{ Status struct{ State, Lag any } }
			if err := other.do(s.token, "GET", routes+"/archive", nil, &r); err != nil {
				return err
			}
			return matches(`^\{running 0\}$`, r.Status)
		})
		if got := db.Column("payload", "messages"); !slices.Equal(got, acked) {
			t.Fatalf("the table has %v, want %v", got, acked)
		}
	}
	publish(20)
	arrived()
	publish(20)
	db.Hang(faultproxy.Replies)
	publish(20)
	control.kill()
	s.served(s.except(control)...)
	db.Resume()
	publish(20)
	arrived()
}
