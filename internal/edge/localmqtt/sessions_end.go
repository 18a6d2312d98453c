package localmqtt

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// endWithin is how long the agent tries to end a session whose broker does not answer or refuses.
const endWithin = 7 * 24 * time.Hour

// EndUnused ends the sessions that the last Assign left out, so that their brokers queue nothing more.
// It works in the background, until ctx ends or the next Assign. Call it only for a configuration
// that will not be rolled back.
func (x *Sessions) EndUnused(ctx context.Context) {
	x.stopEnding()
	ctx, cancel := context.WithCancel(ctx)
	var ending sync.WaitGroup
	x.stopEnding = func() {
		cancel()
		ending.Wait()
	}
	x.mu.Lock()
	unused := slices.DeleteFunc(slices.Clone(x.all), func(s *Session) bool { return slices.Contains(x.assigned, s) })
	x.mu.Unlock()
	for _, s := range unused {
		ending.Go(func() { x.end(ctx, s) })
	}
}

// end ends one session, and forgets it.
func (x *Sessions) end(ctx context.Context, s *Session) {
	if s.record.Retired.IsZero() {
		s.update(func(r *record) { r.Retired = time.Now() })
	}
	retry := sleep.Backoff{Min: time.Second, Max: 5 * time.Minute}
	for {
		err := x.discard(ctx, s)
		if err == nil {
			break
		}
		if time.Since(s.record.Retired) > endWithin && ctx.Err() == nil {
			x.config.Log.Warn("a session that no source needs stays at its broker", "address", s.record.Address, "client_id", s.record.ClientID, "err", err)
			break
		}
		if !retry.Wait(ctx) {
			return
		}
	}
	x.mu.Lock()
	x.all = slices.DeleteFunc(x.all, func(other *Session) bool { return other == s })
	x.mu.Unlock()
	x.save()
}

// discard makes the broker drop a session, by connecting with a clean one [MQTT-3.1.2-6].
func (x *Sessions) discard(ctx context.Context, s *Session) error {
	if s.record.Began.IsZero() {
		return nil
	}
	shared, err := x.isShared(s)
	if shared || err != nil {
		return err
	}
	r := &s.record
	source := plan.Source{Address: r.Address, Username: r.Username, PasswordFile: r.PasswordFile, CAFile: r.CAFile}
	if err := source.Check(); err != nil {
		return err
	}
	broker, err := x.broker(source)
	if err != nil {
		return err
	}
	c, err := broker.dial(ctx, r.ClientID, true)
	if err != nil {
		return err
	}
	_ = c.Close(ctx) // the session has gone with the CONNACK
	return nil
}

// isShared reports whether a source goes on using an unused session under another address. This is
// assumed if the later of the two found an existing session when it first connected.
func (x *Sessions) isShared(s *Session) (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, used := range x.assigned {
		earlier, later := &s.record, &used.record
		if later.ClientID != earlier.ClientID {
			continue
		}
		if later.Began.IsZero() {
			return false, errors.New("its client id is in use at an address that has not answered")
		}
		if later.Began.Before(earlier.Began) {
			later = earlier
		}
		if later.Resumed {
			return true, nil
		}
	}
	return false, nil
}
