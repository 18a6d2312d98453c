package bridge

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// The statuses of a Comparison.
const (
	Comparing  = "running"
	Complete   = "complete"   // every retained message that the other broker shows is here
	Incomplete = "incomplete" // some are not, or it could not be found out
)

const (
	maxSyncs    = 4 // at a time on one server, since each has a list of topics in memory
	maxSyncTime = 30 * time.Minute
	maxExamples = 100
	statusPoll  = 50 * time.Millisecond
)

// A Comparison is the result of a sync: the retained messages of the incoming routes, on both sides.
type Comparison struct {
	Status    string
	Finished  time.Time
	There     int // the sum of Same, Different and Missing
	Same      int
	Different int
	Missing   int
	OnlyHere  int
	Copied    int // by this sync
	Unseen    int // how many more the other broker's statistics count; an estimate
	Examples  []Difference
	Error     string // why the figures may be incomplete
}

// A Difference is a topic of the other broker whose message is missing or different here.
type Difference struct{ Topic, Reason string }

// Sync starts to copy the retained messages that a bridge lacks, and to compare both sides. State has the result.
func (s *Service) Sync(ctx context.Context, a iam.Actor, org auth.OrgID, name string) error {
	b, err := s.cfg.Applications.RecordBridgeSync(ctx, a, org, name)
	if err != nil {
		return err
	}
	for range 100 { // a new bridge starts in a moment
		s.mu.Lock()
		r := s.running[b.Principal()]
		s.mu.Unlock()
		if r != nil {
			r.requestSync()
			return nil
		}
		if !sleep.For(ctx, statusPoll) {
			break
		}
	}
	return errs.E(errs.Conflict, "bridge %q does not run; keepmq bridge show tells its state", name)
}

func (r *run) requestSync() {
	r.state.change(func(s *State) {
		s.Retained = &Comparison{Status: Comparing}
		r.syncWanted.Notify()
	})
}

// serveSyncs runs the syncs that are requested, until ctx ends. slots is the semaphore of all bridges.
func (r *run) serveSyncs(ctx context.Context, slots chan struct{}) {
	copied := 0
	var catchUps catchUpSyncs
	for {
		requested := false
		select {
		case <-r.syncWanted:
			requested = true
		case <-r.catchUpWanted:
		case <-ctx.Done():
			return
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		if !requested {
			catchUps.run(ctx, r)
			<-slots
			continue
		}
		result, err := r.syncRetained(ctx, time.Time{})
		<-slots
		if ctx.Err() != nil {
			return
		}
		result.Status, result.Finished = Complete, time.Now().UTC()
		if err != nil {
			result.Error = explain(err)
		}
		if err != nil || result.Same < result.There {
			result.Status = Incomplete
			r.warn(ctx, result)
		} else {
			r.withdrawWarning(ctx)
		}
		copied += result.Copied
		r.state.change(func(s *State) {
			if len(r.syncWanted) > 0 {
				return // whoever asked meanwhile gets a result from after their request
			}
			result.Copied, copied = copied, 0
			s.Retained = &result
		})
	}
}

// warn raises the alert of an incomplete sync. It names no topic, since more people read alerts than bridges.
func (r *run) warn(ctx context.Context, c Comparison) {
	summary := fmt.Sprintf("Of the other broker's %d retained messages, %d are missing here and %d differ.", c.There, c.Missing, c.Different)
	if c.Error != "" {
		summary = "Its retained messages could not all be compared, so some may be missing here."
	}
	if err := r.cfg.Warn(ctx, r.b, summary); err != nil && ctx.Err() == nil {
		r.cfg.Log.Error("an alert is lost", "org", string(r.b.Org), "bridge", r.b.Name, "err", err)
	}
}

// withdrawWarning resolves the alert of an earlier sync.
func (r *run) withdrawWarning(ctx context.Context) {
	if r.cfg.Synced != nil {
		r.told(ctx, r.cfg.Synced(ctx, r.b))
	}
}

// awaitConnected waits for the bridge's own sessions, which deliver the changes during a sync.
func (r *run) awaitConnected(ctx context.Context) error {
	for {
		switch s := r.state.get(); s.Status {
		case Connected:
			return nil
		case Waiting:
			return errs.E(errs.Unavailable, "the bridge is not connected (%s)", s.Error)
		}
		if !sleep.For(ctx, statusPoll) {
			return ctx.Err()
		}
	}
}

// syncRetained connects to both sides once more, and runs one sync. sent is as in a syncer.
func (r *run) syncRetained(ctx context.Context, sent time.Time) (Comparison, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, maxSyncTime)
	defer cancel()
	if err := r.awaitConnected(ctx); err != nil {
		return Comparison{}, err
	}
	out, in, err := plans(r.b, r.cfg.Applications.BridgeMark(r.b.Org))
	if err != nil {
		return Comparison{}, err
	}
	local := r.nearConfig()
	local.ClientID = "a:" + string(r.b.Org) + ":" + r.b.Name + ".sync"
	local.CleanStart = true
	near, err := client.Dial(ctx, local)
	if err != nil {
		return Comparison{}, at(here, err)
	}
	defer func() { _ = near.Close(ctx) }() // it has nothing to lose
	if !retains(near) {
		return Comparison{}, errs.E(errs.Invalid, "this organisation keeps no retained messages; turn its own topics on: keepmq org set --own-topics")
	}
	watcher.Go(func() { // a bridge that loses access to this server stops reading from the other broker
		<-near.Done()
		cancel()
	})
	far, err := r.openReader(ctx, near.Server().MaximumPacketSize)
	if err != nil {
		return Comparison{}, at(there, err)
	}
	defer far.close(ctx)
	s := syncer{run: r, in: in, out: out, local: near, remote: far, sent: sent, listed: map[string]*listedMessage{}}
	result, err := s.sync(ctx)
	if err != nil && near.Err() != nil {
		return result, at(here, near.Err())
	}
	return result, err
}

func retains(c *client.Client) bool { return c.Server().Properties.RetainAvailable.Or(true) }
