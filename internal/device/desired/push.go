package desired

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// Many devices are told pushBatch at a time. The next batch waits until they have their messages
	// and their reports are stored, but no longer than maxBatchWait.
	pushBatch    = 200
	maxBatchWait = 2 * time.Second

	// grantDelay is how long connected clients need to get the rights for a changed device.
	grantDelay = time.Second
	retryPause = time.Second
)

type typeName struct {
	org auth.OrgID
	id  string
}

// Run sends devices their state when they subscribe and when their defaults change, until ctx ends.
// Nothing is resumed at the start: the brokers report every subscription again.
func (s *Service) Run(ctx context.Context) {
	var workers sync.WaitGroup
	workers.Go(func() { s.serveSubscriptions(ctx) })
	workers.Go(func() { s.serveChangedDevices(ctx) })
	workers.Go(func() { s.serveChangedTypes(ctx) })
	workers.Wait()
}

// serveChangedTypes gives each type a goroutine, so that a large one does not hold up the others.
func (s *Service) serveChangedTypes(ctx context.Context) {
	var workers sync.WaitGroup
	running := map[typeName]context.CancelFunc{}
	for ctx.Err() == nil {
		for _, t := range s.changedTypes.take(ctx) {
			if cancel := running[t]; cancel != nil {
				cancel() // the new round starts from the first device
			}
			round, cancel := context.WithCancel(ctx)
			running[t] = cancel
			workers.Go(func() {
				defer cancel()
				s.pushToType(round, t)
			})
		}
	}
	workers.Wait()
}

const cannotFindDevices = "cannot find the devices to send their state; trying again"

// pushToType tells every device of a type that its defaults have changed.
func (s *Service) pushToType(ctx context.Context, t typeName) {
	const q = `SELECT d.type, d.id` + records.FromDevices + `AND d.type = $2 AND d.id > $3 AND NOT d.disabled ORDER BY d.id LIMIT $4`
	ctx = iam.ForOrg(ctx, t.org)
	after := "" // a retry goes on from here
	pushRest := func(ctx context.Context) error {
		for {
			names, err := readNames(ctx, s.cfg.DB, q, t.org, t.id, after, pushBatch)
			if err != nil || len(names) == 0 {
				return err
			}
			batch := pacer{Service: s}
			for _, name := range names {
				batch.push(ctx, downlink.Device{Org: t.org, Type: name.Type, ID: name.ID}, afterChange)
			}
			after = names[len(names)-1].ID
		}
	}
	background.UntilDone(ctx, s.cfg.Log, background.Job{
		Do:      pushRest,
		Retry:   background.RetryAfter(retryPause),
		Failure: cannotFindDevices,
		Warn:    true,
	})
}

// serveChangedDevices sends their difference to devices that may have got a recipient.
func (s *Service) serveChangedDevices(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.changedDevices.take(ctx)
		if !sleep.For(ctx, grantDelay) {
			return
		}
		batch := pacer{Service: s}
		used := map[auth.OrgID]bool{}
		for _, d := range changed {
			if _, known := used[d.Org]; !known {
				used[d.Org] = s.mayHaveState(ctx, d.Org)
			}
			if used[d.Org] {
				batch.push(ctx, d, pushIfLagging|pushNamedDeltas)
			}
		}
	}
}

// mayHaveState reports false if an organisation certainly has no state.
func (s *Service) mayHaveState(ctx context.Context, org auth.OrgID) bool {
	const q = `SELECT EXISTS (SELECT 1 FROM state_document WHERE org = $1) OR EXISTS (SELECT 1 FROM state_type_default WHERE org = $1)
		OR EXISTS (SELECT 1 FROM state_shadow WHERE org = $1)`
	has, err := store.Value[bool](iam.ForOrg(ctx, org), s.cfg.DB, q, org)
	return has || err != nil
}

// A pacer pushes to many devices without flooding the downlink or the store.
type pacer struct {
	*Service
	batch []downlink.Device
}

func (p *pacer) push(ctx context.Context, d downlink.Device, what pushes) {
	p.Service.push(d, what)
	p.batch = append(p.batch, d)
	if len(p.batch) < pushBatch {
		return
	}
	deadline := time.Now().Add(maxBatchWait)
	for p.isBusy() && time.Now().Before(deadline) {
		if !sleep.For(ctx, 5*time.Millisecond) {
			break
		}
	}
	p.batch = nil
}

// isBusy tolerates a few slow devices, so that they do not hold up all others.
func (p *pacer) isBusy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.batch = slices.DeleteFunc(p.batch, func(d downlink.Device) bool { return p.outboxes[d] == nil })
	return len(p.batch) > pushBatch/10 || p.waitingWriters.Load() > pushBatch/2
}
