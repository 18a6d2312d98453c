package partition

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"strconv"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

var modelSeeds = flag.Uint64("seeds", 6, "how many random runs TestExactlyOnce makes")

const modelSites = 9

// A receiver follows the protocol of QoS 2. A packet identifier that changes, or is given twice as in
// EMQX 16296, makes it double or lose a message.
type receiver struct {
	filter    string
	held      *client // nil: it is not connected
	open      []engine.Entry
	pending   map[uint16]bool     // identifiers before their PUBREL
	got, want map[string][]string // by topic
}

func idOf(e engine.Entry) uint16 { return cmp.Or(e.PacketID, uint16(e.Offset)) }

// receive reads up to n entries, and completes some of those that are open. It reports whether there were any.
func (c *receiver) receive(t *testing.T, r *rig, n, complete int) bool {
	if c.held == nil {
		c.held, c.open = connect(r, claimOf(c.filter)), nil
		if !c.held.Present || len(c.held.Subscriptions) != 1 {
			t.Fatalf("the session of %s is now %+v", c.filter, c.held.Claimed)
		}
	}
	if n%3 == 0 { // as a broker does that could not send what it had read
		before := c.held.after
		c.held.read(n)
		c.held.after = before
	}
	for _, e := range c.held.read(n) {
		c.open = append(c.open, e)
		if !e.Released && !c.pending[idOf(e)] {
			c.pending[idOf(e)] = true
			c.got[e.Message.Topic.String()] = append(c.got[e.Message.Topic.String()], string(e.Message.Payload))
		}
	}
	busy := len(c.open) > 0
	complete = min(complete, len(c.open))
	for _, e := range c.open[:complete] {
		require.Value(0, await(func(done func(error)) { c.held.Session.Release(e.Offset, done) }))
		delete(c.pending, idOf(e))
		c.held.Session.Ack(e.Offset)
	}
	c.open = c.open[complete:]
	return busy
}

// Through crashes, restores and interrupted changes of layout, each subscriber gets each message once, in the order of its topic.
func TestExactlyOnce(t *testing.T) {
	for seed := range *modelSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { exactlyOnce(t, rand.New(rand.NewPCG(seed, 72))) })
	}
}

func exactlyOnce(t *testing.T, random *rand.Rand) {
	r, partitions, ctx := newRig(t, 3, 1), 1, t.Context()
	var receivers []*receiver
	for _, filter := range []string{"#", "site/+/t", "site/1/#", "+/2/t"} {
		connect(r, claimOf(filter), filter)
		receivers = append(receivers, &receiver{filter: filter, pending: map[uint16]bool{}, got: map[string][]string{}, want: map[string][]string{}})
	}
	retained := map[string]string{}
	for step := range 200 {
		one := receivers[random.IntN(len(receivers))]
		n := random.IntN(100)
		switch {
		case n < 55:
			site, payload := random.IntN(modelSites), strconv.Itoa(step)
			require.Value(0, r.publish(site, payload))
			name := message(site, "").Topic
			retained[name.String()] = payload
			for _, c := range receivers {
				if require.Value(topic.ParseFilter(c.filter)).Match(name) {
					c.want[name.String()] = append(c.want[name.String()], payload)
				}
			}
			continue
		case n < 58 && partitions > 1 && partitions < 12: // the connections go on
			partitions += 1 + random.IntN(2)
			require.Value(0, r.Repartition(ctx, testOrg, partitions, require.Value(r.layout(ctx, testOrg)).Key))
			continue
		case n < 90:
			one.receive(t, r, 1+random.IntN(6), random.IntN(5))
			continue
		case n < 95: // all are taken over
		case n < 96:
			r.crash()
		default:
			partitions += 1 + random.IntN(2)
			key := []string{siteKey, "{key}/{key}/#"}[random.IntN(2)]
			r.below.steps.Store(random.Int64N(int64(partitions * (3 + partitions))))
			_ = r.Repartition(ctx, testOrg, partitions, key) // it may be interrupted
			r.crash()
			if n == 99 {
				r = restored(t, r)
			}
			require.Value(0, r.Repartition(ctx, testOrg, partitions, key))
		}
		for _, c := range receivers {
			c.held = nil
		}
	}
	for _, c := range receivers {
		for busy := true; busy; {
			busy = c.receive(t, r, 50, 50)
		}
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s got\n%v, want\n%v", c.filter, c.got, c.want)
		}
	}
	if s := r.stats(); s.Sessions != 4 || s.Held != 4 || s.Subscriptions != 4 || s.Queued != 0 || s.Retained != int64(len(retained)) {
		t.Errorf("in the end: %+v", s)
	}
	found := map[string]string{} // a wildcard must find all, unlike in BifroMQ 109
	for m, err := range r.Retained(ctx, testOrg, require.Value(topic.ParseFilter("#"))) {
		found[require.Value(m, err).Topic.String()] += string(m.Payload)
	}
	if !maps.Equal(found, retained) {
		t.Errorf("retained %v, want %v", found, retained)
	}
}

// restored returns a rig with other groups and partitions, whose data is replaced by that of r.
func restored(t *testing.T, r *rig) *rig {
	to := newRig(t, 2, 7)
	connect(to, claimOf("replaced"), "#")
	require.Value(0, to.publish(modelSites, "replaced"))
	s, resume, err := r.Snapshot()
	require.Value(resume(), err)
	require.Value(0, to.Import(t.Context(), testOrg, s.Export(t.Context(), testOrg), nothing))
	require.Value(0, s.Close())
	return to
}
