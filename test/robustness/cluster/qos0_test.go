package cluster

import (
	"context"
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// A feed sends numbers with QoS 0 to one organisation's history, and to a route to PostgreSQL.
type feed struct {
	user account
	db   *routedb.Database
	sent int
}

func (n *node) newFeed(user account, db *routedb.Database) *feed {
	n.keepmq("history", "set", "--topic", "fed", "--org", user.org)
	n.keepmq("history", "enable", "--org", user.org)
	n.call("POST", "/orgs/"+user.org+"/routes", db.Route("fed", "fed"), nil)
	n.call("POST", "/orgs/"+user.org+"/routes", db.Route("unfed", "unfed"), nil) // has no gaps
	return &feed{user: user, db: db}
}

// during sends through n before, during and after fn. It returns when the server has taken everything.
func (f *feed) during(n *node, fn func()) {
	c := n.client(f.user.as(n.name()))
	defer c.Close()
	send := func() {
		c.send(&mqtt.Publish{Topic: []byte("fed"), Payload: fmt.Append(nil, f.sent)})
		f.sent++
	}
	send()
	ctx, stop := context.WithCancel(n.t.Context())
	defer stop()
	var sending sync.WaitGroup
	sending.Go(func() {
		for sleep.For(ctx, 2*time.Millisecond) {
			send()
		}
	})
	fn()
	stop()
	sending.Wait()
	send()
	require.OK(n.t, c.publish("probe", "x", false))
}

// arrived waits until the history and the table have each number once.
func (f *feed) arrived(n *node) {
	n.t.Helper()
	eachOnce := func(values []string) error {
		all := len(values)
		slices.Sort(values)
		distinct := len(slices.Compact(values))
		return expect(all == f.sent && distinct == all, "%d values, %d distinct, %d sent", all, distinct, f.sent)
	}
	require.EventuallyOK(n.t, timeout, "the table is complete", func() error { return eachOnce(f.db.Column("payload", "messages")) })
	require.EventuallyOK(n.t, timeout, "the history is complete", func() error {
		values, err := n.fedValues(f.user.org)
		if err != nil {
			return err
		}
		return eachOnce(values)
	})
}

// fedValues returns the history of the topic fed.
func (n *node) fedValues(org string) (values []string, _ error) {
	out, err := n.run("history", "export", "fed", "value", "--org", org)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range rows[1:] {
		values = append(values, row[slices.Index(rows[0], "value")])
	}
	return values, nil
}

// alerted waits until the alerts about the history and the routes are these.
func (f *feed) alerted(n *node, want ...string) {
	n.t.Helper()
	require.EventuallyOK(n.t, timeout, "the alerts are as expected", func() error {
		var list struct {
			Items []struct{ Rule, Summary string }
		}
		if err := n.do(n.token, "GET", "/orgs/"+f.user.org+"/alerts", nil, &list); err != nil {
			return err
		}
		var rules []string
		for _, a := range list.Items {
			if strings.HasPrefix(a.Rule, "history.") || strings.HasPrefix(a.Rule, "route.") {
				rules = append(rules, a.Rule)
				require.OK(n.t, matches(`from 20.* to 20.* UTC`, a.Summary))
			}
		}
		slices.Sort(rules)
		return expect(slices.Equal(rules, want), "%+v", list.Items)
	})
}

func TestQoS0AcrossChangesOfLeader(t *testing.T) {
	t.Parallel()
	db := routedb.Start(t)
	s := newCluster(t, options{config: routedb.Allow + "mqtt: {will_grace: 1s}"})
	f := s.nodes[0].newFeed(s.users[0], db)
	for _, group := range []int{1, 0} {
		leader := s.leader(group)
		other := s.except(leader)[0]
		f.during(other, func() {
			leader.stop()
			leader.start()
			s.healthy()
		})
		f.arrived(other)
	}
	f.during(s.nodes[0], func() { s.nodes[0].cluster("balance") })
	f.arrived(s.nodes[0])
	f.alerted(s.nodes[0])

	leader := s.leader(1)
	leader.kill()
	f.alerted(s.except(leader)[0], "history.gap", "route.gap")
	leader.start()
	s.healthy()
	s.finish()
}

func TestQoS0AcrossRestartsOfASingleServer(t *testing.T) {
	t.Parallel()
	db := routedb.Start(t)
	s := newServer(t, options{config: routedb.Allow})
	n := s.nodes[0]
	f := n.newFeed(s.users[0], db)
	send := func() { f.during(n, func() { time.Sleep(300 * time.Millisecond) }) }
	send()
	f.arrived(n)

	db.Hang(faultproxy.Replies) // the stop finds a write whose outcome is unknown
	send()
	n.stop()
	db.Resume()
	n.start()
	s.served(n)
	send()
	f.arrived(n)
	f.alerted(n)

	n.kill()
	n.start()
	f.alerted(n, "history.gap", "route.gap")
}
