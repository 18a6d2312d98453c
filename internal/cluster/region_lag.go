package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/placement"
)

const (
	// maxEnds is how many logEnd values a lagging replica remembers.
	maxEnds = 256
	// standbyWait is how long AwaitStandby waits.
	standbyWait = 30 * time.Second
)

// A logEnd is where a group's log ended at a time, according to its leader.
type logEnd struct {
	index uint64
	at    int64 // Unix milliseconds
}

// completeness tracks the time up to which replicas have every acknowledged change. Leaders report the ends of their logs with
// a timestamp, so it also advances in an idle group. Its slices are indexed by group, and hold Unix milliseconds or 0.
type completeness struct {
	own     []atomic.Int64
	standby []atomic.Int64 // the latest that the standby's best replica has reported
	ends    [][]logEnd     // those that this node has not reached; only advance uses them
}

func loadCompleteness(dir string, groups int) *completeness {
	t := &completeness{own: make([]atomic.Int64, groups), standby: make([]atomic.Int64, groups), ends: make([][]logEnd, groups)}
	var saved []int64
	text, _ := os.ReadFile(filepath.Join(dir, completeName)) // without it, the times are unknown
	if json.Unmarshal(text, &saved) == nil && len(saved) == groups {
		for n, at := range saved {
			t.own[n].Store(at)
		}
	}
	return t
}

// saveCompleteness keeps the times for a promotion after a restart. Applied changes are in the log, so they are on disk.
func (c *Cluster) saveCompleteness() {
	if r := c.roster.get(); !r.isStandby(c.id) && !r.Switching {
		return
	}
	times := make([]int64, len(c.complete.own))
	for n := range times {
		times[n] = c.complete.own[n].Load()
	}
	text, _ := json.Marshal(times)                              // plain data
	_ = writeFile(filepath.Join(c.cfg.Dir, completeName), text) // the earlier times stay true
}

// advance takes in the latest reports.
func (t *completeness) advance(v view, self uint64) {
	if v.standby() == "" {
		return
	}
	for n := range v.allGroups() {
		if node, best := v.bestReplica(n, v.standby()); node != 0 || len(v.standbys(n)) == 0 {
			t.standby[n].Store(best.Complete)
		}
		if leader, led := v.leader(n); leader != 0 && led.End != 0 {
			t.expect(n, logEnd{led.End, v.seen[leader].Agreed})
		}
		for assigned, g := range v.reports(n) {
			if assigned.Node == self && assigned.State != placement.Removing { // after a recovery, it has a different log
				t.reach(n, g.Applied)
			}
		}
	}
}

func (t *completeness) expect(n int, end logEnd) {
	if len(t.ends[n]) == maxEnds { // every second one is enough for a replica that far behind
		for i := range maxEnds / 2 {
			t.ends[n][i] = t.ends[n][2*i]
		}
		t.ends[n] = t.ends[n][:maxEnds/2]
	}
	t.ends[n] = append(t.ends[n], end)
}

func (t *completeness) reach(n int, applied uint64) {
	for i, end := range slices.Backward(t.ends[n]) {
		if end.index <= applied {
			t.own[n].Store(end.at)
			t.ends[n] = t.ends[n][i+1:]
			return
		}
	}
}

// timeOf converts Unix milliseconds, and 0 to the zero time.
func timeOf(milliseconds int64) time.Time {
	if milliseconds == 0 {
		return time.Time{}
	}
	return time.UnixMilli(milliseconds).UTC()
}

// AwaitStandby returns when all replicas of the standby have every change that was acknowledged before the call.
// Without a standby, it returns at once.
func (c *Cluster) AwaitStandby(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, standbyWait)
	defer cancel()
	since := c.Now().Add(reportEvery) // the nodes agree on the time only roughly
	for {
		v := c.view(c.roster.get())
		behind := v.byID(v.standbyBehind(since))
		if behind.ID == 0 {
			return nil
		}
		if !c.Answers(behind.ID) || !sleep.For(ctx, retryPause) {
			return errs.E(errs.Unavailable, "%v of standby %s is unreachable or behind; see keepmq cluster status, and try again", behind, v.standby())
		}
	}
}

// NoteMove records that data has been copied between groups, and is about to be deleted where it was.
// Until the standby has the copies, a promotion promises nothing about messages and history. Only control may call it.
func (c *Cluster) NoteMove() error {
	if !c.HasStandby() {
		return nil
	}
	l := c.leader(Control)
	if l == nil {
		return errNoLeader
	}
	return l.edit(func(r *roster) error {
		r.Moved = c.Now().Add(reportEvery)
		return nil
	})
}

// standbyBehind returns a node of the standby that may lack changes from before a time, or 0.
func (v view) standbyBehind(since time.Time) uint64 {
	for n := range v.allGroups() {
		for _, id := range v.standbys(n) {
			if g := v.seen[id].group(n); g.Since != v.replicaOn(n, id).Since || g.Complete < since.UnixMilli() {
				return id
			}
		}
	}
	return 0
}

// standbyStatus describes the standby, apart from its nodes. It returns nil if there is none.
func (c *Cluster) standbyStatus(v view) *health.Standby {
	if v.standby() == "" {
		return nil
	}
	s := &health.Standby{Region: v.standby(), Switching: v.Switching, Promoting: v.Promotion.Pending, Unchecked: c.unchecked() != nil}
	complete, bytes := int64(math.MaxInt64), int64(0)
	for n := range v.allGroups() {
		complete = min(complete, c.complete.standby[n].Load())
		bytes += v.standbyLag(n)
		if len(v.standbys(n)) == 0 {
			s.Lacks = append(s.Lacks, n)
		}
		for assigned, g := range v.reports(n) {
			if g.Problem != "" && v.isStandby(assigned.Node) {
				s.Error = fmt.Sprintf("%v, group %d: %s", v.byID(assigned.Node), n, g.Problem)
			}
		}
	}
	if complete != 0 {
		s.Complete = timeOf(complete)
		s.LagSeconds = new(max(c.Now().Sub(s.Complete), 0).Round(time.Millisecond).Seconds())
	}
	if v.allLed() && (complete != 0 || bytes > 0) {
		s.LagBytes = &bytes
	}
	return s
}

// standbyLag returns the bytes that the standby's best replica of group n has yet to receive.
func (v view) standbyLag(n int) int64 {
	_, led := v.leader(n)
	var lags []int64
	for _, id := range v.standbys(n) {
		if behind, learns := led.Behind[id]; learns && behind != group.NeedsCopy || slices.Contains(led.Voters, id) {
			lags = append(lags, behind)
		}
	}
	if len(lags) == 0 {
		return led.Load.Bytes
	}
	return slices.Min(lags)
}
