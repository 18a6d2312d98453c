package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/health"
)

// A crowd is the clients of three nodes, of which the last has just restarted.
type crowd struct {
	clients, movable [3]int
	route            func(c *crowd, from int) int // where a client goes next; -1: nowhere
	moves            int
	outageAfter      int // so many moves; 0: never
}

func (c *crowd) status(context.Context) (s health.Cluster, _ error) {
	for id, count := range c.clients {
		s.Nodes = append(s.Nodes, health.Node{ID: uint64(id), State: health.Up, Role: health.RoleStore, FreeBytes: health.MinFree, Clients: count})
	}
	if c.outageAfter > 0 && c.moves >= c.outageAfter {
		s.Problems = []health.Problem{{What: "group 1 has no leader", Outage: true}}
	}
	return s, nil
}

func (c *crowd) shed(_ context.Context, s Shedding) (int, error) {
	count := min(s.Most, c.clients[s.Node]-s.Keep, c.movable[s.Node])
	for range count {
		c.moves++
		c.movable[s.Node]--
		c.clients[s.Node]--
		if to := c.route(c, int(s.Node)); to >= 0 {
			c.clients[to]++
		}
	}
	return count, nil
}

func TestClientBalanceEnds(t *testing.T) {
	const rate = 50
	all := [3]int{1500, 1500}
	emptiest := func(*crowd, int) int { return 2 }
	for name, test := range map[string]struct {
		crowd   crowd
		most    int
		refusal string
	}{
		"fewest connections": {crowd{movable: all, route: emptiest}, 1000, ""},
		"round robin":        {crowd{movable: all, route: func(c *crowd, _ int) int { return c.moves % 3 }}, 2800, ""},
		"fixed addresses":    {crowd{movable: all, route: func(_ *crowd, from int) int { return from }}, 2 * rate, "load balancer"},
		"nobody returns":     {crowd{movable: all, route: func(*crowd, int) int { return -1 }}, 2 * rate, "load balancer"},
		"clean subscribers":  {crowd{movable: [3]int{10}, route: emptiest}, 10, "would miss messages"},
		"outage":             {crowd{movable: all, route: emptiest, outageAfter: 200}, 200, "no leader"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &test.crowd
				c.clients = all
				b := &clientBalancer{rate: rate, began: time.Now(), status: c.status, shed: c.shed, progress: func(ClientBalance) {}}
				err := b.even(t.Context(), health.RoleStore)
				if test.refusal != "" {
					refused(t, err, test.refusal)
				} else if err != nil || c.clients[2] < 900 {
					t.Errorf("%v: %v", c.clients, err)
				}
				if took := time.Since(b.began); b.Disconnected != c.moves || c.moves > min(test.most, rate*int(took.Seconds())) {
					t.Errorf("%d were disconnected in %v, and %d counted", c.moves, took, b.Disconnected)
				}
			})
		})
	}
}

// An operator must be able to abort a run, as emqx/eip 60 asks of an evacuation. Its outcome is recorded then too.
func TestClientBalanceIsAudited(t *testing.T) {
	for interruptAfter, outcome := range map[time.Duration]string{
		time.Hour:       "clients, balanced after 100 were disconnected",
		time.Second / 2: "clients, stopped after at least 50 were disconnected",
	} {
		synctest.Test(t, func(t *testing.T) {
			all := [3]int{150, 150}
			c := &crowd{clients: all, movable: all, route: func(*crowd, int) int { return 2 }}
			b := &clientBalancer{rate: 50, began: time.Now(), status: c.status, shed: c.shed, progress: func(ClientBalance) {}}
			var records []string
			b.audit = func(ctx context.Context, r balanceRecord) (none, error) {
				if ctx.Err() == nil {
					records = append(records, r.String())
				}
				return none{}, ctx.Err()
			}
			ctx, cancel := context.WithTimeout(t.Context(), interruptAfter)
			defer cancel()
			err := b.run(ctx)
			if !errors.Is(err, ctx.Err()) || !slices.Equal(records, []string{"clients, 50 a second", outcome}) {
				t.Errorf("%v, and the audit log has %q", err, records)
			}
		})
	}
}
