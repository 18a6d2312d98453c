package cluster

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/base/system"
)

const (
	measureEvery = 2 * time.Second
	// sizeEvery is the number of measurements from one walk through the replicas' folders to the next.
	sizeEvery = 5
	// rateWindow is the time over which a replica's writes are averaged. A burst is no reason to move it.
	rateWindow = 30 * time.Minute
)

// A replicaLoad is the load that a replica puts on its node.
type replicaLoad struct {
	Bytes     int64
	WriteRate float64 // bytes a second
	written   int64   // group.Status.Written at the last measurement
}

// weight expresses a load in idle groups: each GiB stored, and each MiB written a second, counts as one more.
func (l replicaLoad) weight() float64 { return 1 + float64(l.Bytes)/(1<<30) + l.WriteRate/(1<<20) }

// measureLoad keeps the figures for this node's reports current, until ctx ends.
func (c *Cluster) measureLoad(ctx context.Context) {
	for round := 0; ; round++ {
		for n := range c.replicas {
			c.measureReplica(n, round%sizeEvery == 0)
		}
		c.stage().Sweep()
		c.saveCompleteness()
		c.hasFormer.Store(hasFormerData(c.cfg.Dir))
		began, used := time.Now(), cpuTime()
		if !sleep.For(ctx, measureEvery) {
			return
		}
		c.cpu.Store(int64(100 * (cpuTime() - used) / time.Since(began)))
	}
}

func (c *Cluster) measureReplica(n int, withSize bool) {
	local := c.replicas[n].Load()
	if local == nil {
		return
	}
	s, _ := local.Status()
	load := *local.load.Load()
	rate := float64(s.Written-load.written) / measureEvery.Seconds()
	load.WriteRate += (rate - load.WriteRate) * measureEvery.Seconds() / rateWindow.Seconds()
	load.written = s.Written
	if withSize || load.Bytes == 0 {
		load.Bytes = local.Size()
	}
	local.load.Store(&load)
}

func cpuTime() time.Duration {
	used, _ := system.CPUTime() // it cannot fail on Linux
	return used
}
