package hub

import (
	"context"
	"encoding/json"
	"reflect"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// A sensor that flaps may cost the database one write in storeEvery, after a burst.
	storeEvery = 30 * time.Second
	storeBurst = 30
	pause      = 100 * time.Millisecond
)

// follow stores what an agent reports, and brings it to the newest version.
func (s *Service) follow(a *agent) {
	defer a.stop()
	var last link.Answer
	var storedReplies []string
	var paidUp time.Time // each write moves it on
	for within := time.Minute; a.life.Err() == nil; time.Sleep(pause) {
		answer, err := a.watch(within, last.Tag, storedReplies)
		if err == nil {
			last = answer
		} else if last.Tag == "" {
			continue
		}
		state := last.Report.State
		within = time.Hour
		storedReplies, err = s.storeReplies(a, last.Replies)
		if err != nil && a.life.Err() == nil {
			within = storeEvery
			s.Log.Warn("cannot store an edge agent's reply to a command; trying again", "org", a.org, "device", a.device.String(), "err", err)
		}
		known, err := s.stored(a.life, a.device)
		if err == nil {
			state, err = s.withTopicProblem(a, known.state, state)
		}
		if err == nil {
			err = s.syncVersion(a, state, known)
		}
		if debt := max(time.Until(paidUp), 0); debt > storeBurst*storeEvery {
			within = storeEvery
		} else if err == nil && !reflect.DeepEqual(state, known.state) {
			paidUp, err = time.Now().Add(debt+storeEvery), s.note(a, known.state, state)
		}
		if err != nil && a.life.Err() == nil {
			within = storeEvery
			s.Log.Warn("an edge agent is not up to date", "org", a.org, "device", a.device.String(), "err", err)
		}
	}
}

// watch waits for the agent's state to change. It fails when the agent is woken.
func (a *agent) watch(within time.Duration, unless string, storedReplies []string) (link.Answer, error) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, cancel := context.WithCancel(a.life)
	defer cancel()
	waiting.Go(func() {
		select {
		case <-a.wake:
			cancel()
		case <-ctx.Done():
		}
	})
	return a.ask(ctx, within, link.Request{Op: link.OpWatch, Unless: unless, Stored: storedReplies})
}

// syncVersion sends the newest version to an agent that does not know it, and confirms its trial.
func (s *Service) syncVersion(a *agent, state link.State, known EdgeDevice) error {
	if known.unconfirmed {
		if !known.isConfirmedBy(state) {
			return nil
		}
		if err := s.confirm(a.life, a.actor(), a.device, "edge.confirm"); err != nil {
			return err
		}
	}
	q := link.Request{Op: link.OpConfirm, Version: link.Version{ID: known.wantedID, Number: known.Wanted}}
	switch known.wantedID {
	case "", state.Running.ID, state.Failed.ID:
		return nil
	case state.Trying.ID:
		if !state.Passed {
			return nil
		}
	default:
		if a.refuses(link.OpConfigure) != nil {
			return nil //nolint:nilerr // its state has the reason
		}
		v, err := s.version(a.life, a.device, known.Wanted)
		if err != nil {
			return err
		}
		if withheld, err := s.withheld(a.life, a.device, v); err != nil || withheld {
			return err
		}
		q.Op, q.Version.Text = link.OpConfigure, v.Text
	}
	_, err := a.ask(a.life, 2*time.Minute, q)
	return err
}

// note stores a new state. Alerts are raised first, so that a crash can count them twice but cannot lose them.
func (s *Service) note(a *agent, old, state link.State) error {
	ctx := a.life
	for _, x := range alertsFor(old, state) {
		x.Org, x.Subject = a.org, a.device.String()
		if err := s.Alerts.Raise(ctx, x); err != nil {
			return err
		}
	}
	for _, rule := range clearedRules(old, state) {
		if err := s.Alerts.Resolve(ctx, alert.Alert{Org: a.org, Rule: rule, Subject: a.device.String()}); err != nil {
			return err
		}
	}
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	defer s.touch(a.device)
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO edge_device (org, type, device, state, reported_at) VALUES ($1, $2, $3, $4, $5)
			ON CONFLICT (org, type, device) DO UPDATE SET state = $4, reported_at = $5`, a.args(string(text), time.Now().UnixMicro())...)
		if err == nil {
			err = a.noteOutcome(ctx, tx, state.Running.ID, Applied, "edge.apply", "")
		}
		if err == nil {
			err = a.noteOutcome(ctx, tx, state.Failed.ID, RolledBack, "edge.rollback", state.Reason)
		}
		return err
	})
}

func (a *agent) noteOutcome(ctx context.Context, tx *store.Tx, id, outcome, action, reason string) error {
	numbers, err := store.Column[int64](ctx, tx,
		`UPDATE edge_version SET outcome = $5, reason = $6 WHERE`+ofDevice+`AND id = $4 AND outcome <> $5 RETURNING number`,
		a.args(id, outcome, reason)...)
	if err != nil || len(numbers) == 0 {
		return err
	}
	return a.actor().Record(ctx, tx, a.org, action, a.device.String(), map[string]any{"version": numbers[0], "reason": reason})
}

func (a *agent) actor() iam.Actor {
	return iam.Actor{Principal: a.ref.Principal, Address: a.ref.Address.String()}
}
