package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// TestStandbyRate logs the rate of stored messages with a standby, as a share of that without one. The servers
// take turns on the first core. The clients, the link and the standby stand for other machines, and share the second.
func TestStandbyRate(t *testing.T) {
	if !*overWAN {
		t.Skip("a measurement; run it with -wan")
	}
	alone := options{storing: 1, realDisks: true, noProxy: true, env: []string{"GOMAXPROCS=2"}}
	followed := alone
	followed.wan = newWAN(t)
	with, west := newRegions(t, followed, 1)
	sites := []*site{with, newIdleCluster(t, alone), newServer(t, alone)}
	for _, s := range sites {
		pin(t, s.nodes[0].cmd.Process.Pid, "0")
	}
	pin(t, west[0].cmd.Process.Pid, "1")
	pin(t, os.Getpid(), "1")
	defer pin(t, os.Getpid(), fmt.Sprint("0-", runtime.NumCPU()-1))
	for _, publishers := range []int{1, 50} {
		var rates, ofCluster, ofServer []float64
		for range 7 {
			rate := with.storedRate(publishers)
			with.inStep()
			rates = append(rates, rate)
			ofCluster = append(ofCluster, rate/sites[1].storedRate(publishers))
			ofServer = append(ofServer, rate/sites[2].storedRate(publishers))
		}
		slices.Sort(rates)
		slices.Sort(ofCluster)
		slices.Sort(ofServer)
		t.Logf("%d publishers: %.0f a second; of a cluster of one %.2f; of a single server %.2f", publishers, rates[3], ofCluster, ofServer)
	}
}

func pin(t *testing.T, pid int, cores string) {
	out, err := exec.Command("taskset", "--all-tasks", "--cpu-list", "--pid", cores, fmt.Sprint(pid)).CombinedOutput()
	require.OK(t, expect(err == nil, "taskset: %v: %s", err, out))
}

// storedRate returns how many retained messages of 256 bytes are acknowledged a second. Each publisher has one in flight.
func (s *site) storedRate(publishers int) float64 {
	const period = 2 * time.Second
	var clients []*conn
	for i := range publishers {
		clients = append(clients, s.nodes[0].client(s.users[0].as(fmt.Sprint("rate", i))))
	}
	var stored atomic.Int64
	var running sync.WaitGroup
	began := time.Now()
	for i, c := range clients {
		running.Go(func() {
			defer c.Close()
			for n := 0; time.Since(began) < period; n++ {
				if err := c.publish(fmt.Sprint("rate/", i), fmt.Sprintf("%256d", n), true); err != nil {
					s.t.Error(err)
					return
				}
				stored.Add(1)
			}
		})
	}
	running.Wait()
	return float64(stored.Load()) / time.Since(began).Seconds()
}
