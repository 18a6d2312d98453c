package alarm

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	tidyEvery = time.Minute
	// suspendedAfter is how long a wait for the next tick must take to show that the process was suspended.
	suspendedAfter = 3 * time.Second
)

func (s *Service) wake() { s.changed.Notify() }

// Run rings the alarms that depend on time, and publishes changes, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { s.runPublisher(ctx) })
	tick, tidy := time.NewTicker(time.Second), time.NewTimer(0)
	defer tick.Stop()
	defer tidy.Stop()
	for {
		waitingSince := s.now().UnixMilli()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.noteSuspension(waitingSince)
			for _, b := range s.boards.Range {
				s.tickBoard(ctx, b.(*board), &workers)
			}
		case <-tidy.C:
			s.noteSuspension(waitingSince)
			tidy.Reset(tidyEvery)
			const q = `SELECT org FROM alarm_rule UNION SELECT org FROM alarm_cleanup UNION SELECT org FROM alarm_storm UNION SELECT org FROM alarm_bundle`
			orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, q)
			s.logDelay(ctx, err)
			for _, org := range orgs {
				s.board(org) // the next tick loads it
			}
			s.wake()
		}
	}
}

// tickBoard ticks a board, and leaves what may take long to workers, so that it holds up no other organisation.
func (s *Service) tickBoard(ctx context.Context, b *board, workers *sync.WaitGroup) {
	if b.paused.Load() {
		return
	}
	var behind, inUse bool
	tick := func() {
		err := s.withBoard(ctx, b.org, s.tick)
		s.logDelay(ctx, err)
		b.mu.Lock()
		defer b.mu.Unlock()
		behind, inUse = err == nil && b.behind, len(b.rules)+len(b.cleanups) > 0
		if err == nil {
			b.noteTick(s.now())
		}
	}
	tick()
	workers.Go(func() { s.logDelay(ctx, s.dispatch(ctx, b)) })
	if inUse {
		workers.Go(func() { s.logDelay(ctx, s.maintain(ctx, b)) })
	}
	if !behind || b.catchingUp.Swap(true) {
		return
	}
	workers.Go(func() {
		defer b.catchingUp.Store(false)
		for behind && !b.paused.Load() && ctx.Err() == nil {
			tick()
		}
	})
}

// noteTick needs mu.
func (b *board) noteTick(now time.Time) {
	if len(b.rules) == 0 {
		b.ticked.Store(0)
		return
	}
	b.ticked.Store(now.UnixMilli())
}

// Ticked returns when the rules of each organisation that has any were last applied, in Unix milliseconds.
// That is every second while all is well. It does not wait for a board that hangs.
func (s *Service) Ticked() map[auth.OrgID]int64 {
	all := map[auth.OrgID]int64{}
	for _, value := range s.boards.Range {
		b := value.(*board)
		if at := b.ticked.Load(); at != 0 && !b.paused.Load() {
			all[b.org] = at
		}
	}
	return all
}

func (s *Service) logDelay(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		s.Log.Warn("alarms are delayed; will retry", "err", err)
	}
}

// noteSuspension makes a gap of the time in which the process or its machine was suspended,
// or that its clock skipped. It compares wall times, because the monotonic clock may stop too.
func (s *Service) noteSuspension(waitingSince int64) {
	if now := s.now().UnixMilli(); now-waitingSince > suspendedAfter.Milliseconds() {
		s.resumed.Store(now)
	}
}

func (s *Service) runPublisher(ctx context.Context) {
	ctx, loop := health.StartLoop(ctx, health.LoopOptions{})
	defer loop.Stop()
	var away engine.Outage
	for {
		select {
		case <-ctx.Done():
			return
		case <-away.Retry():
		case <-s.changed:
		}
		err := loop.Round(func() error { return s.publishRound(ctx) })
		if away.Note(err) {
			s.logDelay(ctx, err)
		}
	}
}

// publishRound publishes a batch for each organisation that has changes.
func (s *Service) publishRound(ctx context.Context) (failed error) {
	const q = `SELECT org FROM alarm WHERE published <> state AND org > $1 ORDER BY org LIMIT 1`
	for org := auth.OrgID(""); ; {
		next, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, q, org)
		if err != nil || len(next) == 0 {
			return errors.Join(failed, err)
		}
		org = next[0]
		failed = errors.Join(failed, s.publishChanges(store.ForOrg(ctx, string(org)), org))
	}
}

func (s *Service) publishChanges(ctx context.Context, org auth.OrgID) error {
	topics, err := s.Access.Topics(ctx, org)
	if err != nil {
		return err
	}
	all, err := s.selectAlarms(ctx, `org = $1 AND published <> state ORDER BY raised_at LIMIT $2`, org, s.batch)
	if err != nil {
		return err
	}
	// A batch has one message for each rule and source, so a crash repeats only their last change.
	seen := map[[2]string]bool{}
	type result struct {
		id, state string
		err       error
	}
	results := make(chan result, len(all))
	for _, a := range all {
		key := [2]string{a.Rule, a.Source}
		if seen[key] {
			continue
		}
		seen[key] = true
		if a.published == "" { // subscribers see it ring first
			a.State, a.Cleared = Active, time.Time{}
		}
		report := func(err error) { results <- result{a.ID, a.State, err} }
		m, err := a.message(topics)
		if err != nil {
			report(err)
			continue
		}
		s.Engine.Publish(ctx, m, report)
	}
	// What was published is marked even if another message has failed, so that it is not sent again.
	byState := map[string][]string{}
	var failure error
	for range seen {
		select {
		case r := <-results:
			if r.err != nil {
				failure = r.err
				continue
			}
			byState[r.state] = append(byState[r.state], r.id)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(byState) == 0 && failure != nil {
		return failure
	}
	return errors.Join(failure, s.markPublished(ctx, org, byState))
}

func (s *Service) markPublished(ctx context.Context, org auth.OrgID, byState map[string][]string) error {
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		tx.OnCommit(s.wake)
		for state, ids := range byState {
			for some := range slices.Chunk(ids, rowsAtOnce) {
				q := iam.Statement{Args: []any{org, state}}
				query := `UPDATE alarm SET published = $2 WHERE org = $1 AND ` + q.In("id", some)
				if err := store.Exec(ctx, tx, query, q.Args...); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (a Alarm) message(topics *mapping.Table) (m *engine.Message, err error) {
	name := a.Source + "/alarm"
	if typ, id, _ := strings.Cut(a.Source, ":"); topics.Standard().All && topics.IsDevice(a.Source) {
		name = "iot-2/type/" + typ + "/id/" + id + "/alarm"
	}
	m = &engine.Message{Org: a.org, QoS: 1, NeverRefused: true, From: auth.Principal{Org: a.org, Kind: auth.System, ID: auth.AlarmService}}
	if m.Topic, err = topic.ParseName(name); err != nil {
		return nil, err
	}
	m.Payload, err = json.Marshal(a)
	return m, err
}

// Pause stops the timers and the upkeep of an organisation whose rows are being replaced. resume reloads them.
func (s *Service) Pause(org auth.OrgID) (resume func()) {
	b := s.board(org)
	b.upkeep.mu.Lock()
	b.paused.Store(true)
	b.dispatcher.mu.Lock()
	return func() {
		s.Reload(org)
		b.paused.Store(false)
		b.dispatcher.mu.Unlock()
		b.upkeep.mu.Unlock()
	}
}
