// Command routing simulates how a large fleet spreads over a cluster. It routes with the
// product's own hash, and counts load; it models no queues or latency.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/sharded"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A design says how organisations are placed on nodes.
type design struct {
	name             string
	groups, replicas int
	byLoad           bool    // leaders go to the emptiest node instead of in turn
	shard            float64 // connections for which an organisation gets another partition; 0: it has one
}

// An outcome is the load of the busiest node and group, in connections.
type outcome struct {
	served, stored, group float64
}

func main() {
	nodes := flag.Int("nodes", 100, "number of nodes")
	connections := flag.Float64("connections", 100e6, "number of connections")
	orgs := flag.Int("orgs", 100_000, "number of organisations; their sizes follow Zipf's law")
	period := flag.Float64("period", 60, "seconds between a connection's durable messages")
	// The defaults are measured; see docs/design/partitions.md and brokers.md.
	eventCost := flag.Duration("event", 219*time.Microsecond, "CPU time of a recorded event, on all storing nodes together")
	sessionBytes := flag.Float64("session", 29e3, "bytes of memory that a connection takes on the storing nodes")
	flag.Parse()
	if *nodes < 3 || *connections < 1 || *orgs < 1 || *period <= 0 {
		log.Fatal("-nodes must be at least 3, and the other numbers positive")
	}
	sizes := zipf(*orgs, *connections)
	fmt.Printf("The largest organisation has %.1f million connections.\n", sizes[0]/1e6)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer func() { _ = w.Flush() }()
	fmt.Fprintln(w, "design\tbusiest node: million sessions\tGB\tcores\tbusiest group: messages/s")
	for _, d := range []design{
		{"32 groups, no partitions", cluster.MaxGroups, 3, false, 0},
		{"32 groups, with partitions", cluster.MaxGroups, 3, false, 100_000},
		{"1,024 groups placed by load (not built)", 1024, 3, true, 100_000},
	} {
		o := d.simulate(sizes, *nodes)
		cores := o.stored / *period * eventCost.Seconds() / float64(d.replicas)
		fmt.Fprintf(w, "%s\t%.1f\t%.0f\t%.0f\t%.0f\n", d.name, o.served/1e6, *sessionBytes*o.served/1e9, cores, o.group / *period)
	}
}

func zipf(n int, total float64) []float64 {
	sizes, sum := make([]float64, n), 0.0
	for i := range sizes {
		sum += 1 / float64(i+1)
	}
	for i := range sizes {
		sizes[i] = total / sum / float64(i+1)
	}
	return sizes
}

func (d design) simulate(sizes []float64, nodes int) outcome {
	groups := make([]float64, d.groups)
	for org, size := range sizes {
		partitions := min(int(math.Ceil(size/cmp.Or(d.shard, size))), engine.MaxPartitions)
		for p := range partitions {
			id := engine.PartitionOf(auth.OrgID(fmt.Sprintf("%06d", org)), p)
			groups[sharded.GroupOf(id, d.groups)] += size / float64(partitions)
		}
	}
	if d.byLoad {
		slices.SortFunc(groups, func(a, b float64) int { return cmp.Compare(b, a) })
	}
	served, stored := make([]float64, nodes), make([]float64, nodes)
	random := rand.New(rand.NewPCG(1, 1))
	for g, load := range groups {
		leader := g % nodes
		if d.byLoad {
			leader = slices.Index(served, slices.Min(served))
		}
		served[leader] += load
		stored[leader] += load
		for _, step := range random.Perm(nodes - 1)[:d.replicas-1] {
			stored[(leader+1+step)%nodes] += load
		}
	}
	return outcome{slices.Max(served), slices.Max(stored), slices.Max(groups)}
}
