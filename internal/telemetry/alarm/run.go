package alarm

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	tidyEvery    = time.Minute
	publishChunk = 200 // of one organisation at a time
	// suspendedAfter is how long a wait for the next tick must take to show that the process was suspended.
	suspendedAfter = 3 * time.Second
)

func (s *Service) wake() { s.changed.Notify() }

// Run rings the alarms that depend on time, and publishes changes, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	tick, tidy := time.NewTicker(time.Second), time.NewTimer(0)
	defer tick.Stop()
	defer tidy.Stop()
	var away engine.Outage
	for {
		var err error
		waitingSince := s.now().UnixMilli()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.noteSuspension(waitingSince)
			for org := range s.boards.Range {
				err = errors.Join(err, s.withBoard(ctx, org.(auth.OrgID), s.tick))
			}
		case <-tidy.C:
			s.noteSuspension(waitingSince)
			tidy.Reset(tidyEvery)
			err = s.eachOrg(ctx, `SELECT DISTINCT org FROM alarm_rule`, func(_ context.Context, org auth.OrgID) error {
				s.board(org) // the next tick loads it
				return nil
			})
			s.wake()
		case <-away.Retry():
			s.noteSuspension(waitingSince)
			s.wake()
		case <-s.changed:
			s.noteSuspension(waitingSince)
			err = s.eachOrg(ctx, `SELECT DISTINCT org FROM alarm WHERE published <> state`, s.publishChanges)
			if !away.Note(err) {
				continue
			}
		}
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("alarms are delayed; will retry", "err", err)
		}
	}
}

// noteSuspension makes a gap of the time in which the process or its machine was suspended,
// or that its clock skipped. It compares wall times, because the monotonic clock may stop too.
func (s *Service) noteSuspension(waitingSince int64) {
	if now := s.now().UnixMilli(); now-waitingSince > suspendedAfter.Milliseconds() {
		s.resumed.Store(now)
	}
}

func (s *Service) eachOrg(ctx context.Context, query string, fn func(context.Context, auth.OrgID) error) error {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, query)
	for _, org := range orgs {
		err = errors.Join(err, fn(store.ForOrg(ctx, string(org)), org))
	}
	return err
}

func (s *Service) publishChanges(ctx context.Context, org auth.OrgID) error {
	profile, err := s.Orgs.ProfileOf(ctx, org)
	if err != nil {
		return err
	}
	all, err := s.selectAlarms(ctx, `org = $1 AND published <> state ORDER BY raised_at LIMIT $2`, org, publishChunk)
	if err != nil {
		return err
	}
	for _, a := range all {
		name := a.Source + "/alarm"
		if typ, id, _ := strings.Cut(a.Source, ":"); profile == records.ProfileIoT2 {
			name = "iot-2/type/" + typ + "/id/" + id + "/alarm"
		}
		overtaken := a.published == "" && a.State != Active
		if overtaken { // subscribers see it ring first
			a.State, a.Cleared = Active, time.Time{}
		}
		if err := s.publish(ctx, name, a); err != nil {
			return err
		}
		err := s.DB.Update(ctx, func(tx *store.Tx) error {
			return store.Exec(ctx, tx, `UPDATE alarm SET published = $3 WHERE org = $1 AND id = $2`, org, a.ID, a.State)
		})
		if err != nil {
			return err
		}
		if s.wake(); overtaken {
			break // its present state goes out before a later alarm
		}
	}
	return nil
}

func (s *Service) publish(ctx context.Context, name string, a Alarm) (err error) {
	m := &engine.Message{Org: a.org, QoS: 1, From: auth.Principal{Org: a.org, Kind: auth.System, ID: auth.AlarmService}}
	if m.Topic, err = topic.ParseName(name); err != nil {
		return err
	}
	if m.Payload, err = json.Marshal(a); err != nil {
		return err
	}
	done := make(chan error, 1)
	s.Engine.Publish(ctx, m, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
