package mgmt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	sweep       = time.Minute      // how often what has ended is looked for
	retry       = 10 * time.Second // until what could not be sent is tried again
	batch       = 500              // what is sent, or ended, at a time
	keepRequest = 90 * 24 * time.Hour
)

// A turn is that of an organisation to have a message taken in.
type turn struct {
	taken chan struct{} // has room for one
	users int           // who have it or wait for it; guarded by Service.mu
}

// inTurn calls do in the turn of an organisation: one message of each is taken in at a
// time, so that the devices of one do not hold up those of others.
func (s *Service) inTurn(ctx context.Context, org auth.OrgID, do func() error) error {
	s.mu.Lock()
	t := s.turns[org]
	if t == nil {
		t = &turn{taken: make(chan struct{}, 1)}
		s.turns[org] = t
	}
	t.users++
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if t.users--; t.users == 0 {
			delete(s.turns, org)
		}
	}()
	select {
	case t.taken <- struct{}{}:
		defer func() { <-t.taken }()
		return do()
	case <-ctx.Done():
		return errs.Wrap(errs.Unavailable, ctx.Err(), "the message could not be processed in time")
	}
}

// kick has what is to be sent looked for.
func (s *Service) kick() { s.wake.Notify() }

// Run sends devices what they are asked and what has changed, and ends what has taken too long, until ctx
// ends. What it was about to send then is sent after the next start.
func (s *Service) Run(ctx context.Context) {
	var wait time.Duration
	send := background.Job{
		Do: func(ctx context.Context) (err error) {
			wait, err = s.sendDue(ctx)
			return err
		},
		AtStart: true,
		Next:    func(background.Result) time.Duration { return wait },
		Wake:    s.wake,
		Retry:   background.RetryAfter(retry),
		Failure: "device management: cannot send pending requests; trying again",
	}
	var updateWait time.Duration
	update := background.Job{
		Do: func(ctx context.Context) (err error) {
			updateWait, err = s.sendUpdates(ctx)
			return err
		},
		AtStart: true,
		Next:    func(background.Result) time.Duration { return updateWait },
		Wake:    s.updates,
		Retry:   background.RetryAfter(retry),
		Failure: "device management: cannot send changed attributes; trying again",
	}
	expire := func(ctx context.Context) error {
		defer s.wake.Notify()
		return s.end(ctx)
	}
	background.Run(ctx, s.log, send, update, background.Job{Do: expire, Every: sweep, Failure: "device management: cannot expire requests"})
}

// A due is what is to be sent to a device.
type due struct {
	device     Name
	request    string
	action     string
	parameters []Parameter
	firmware   Firmware // as the device has reported it
	stage      stage
	id         string
	at         int64
	retry      time.Duration // after which it is sent again; 0: it was sent
}

// sendDue sends what is due, and returns when to look again.
func (s *Service) sendDue(ctx context.Context) (time.Duration, error) {
	for {
		all, err := s.due(ctx)
		if err != nil || len(all) == 0 {
			return sweep, err
		}
		now := s.Now().UnixMicro()
		n := slices.IndexFunc(all, func(x due) bool { return x.at > now }) // they are in the order of time
		if n == 0 {
			return min(max(time.Duration(all[0].at-now)*time.Microsecond, time.Millisecond), sweep), nil
		}
		if n > 0 {
			all = all[:n]
		}
		if err := s.sendAll(ctx, all); err != nil {
			return 0, err
		}
		// Commit point: before, a crash has all of them sent again, under the same ids.
		if err := s.noteSent(ctx, all); err != nil {
			return 0, err
		}
	}
}

// sendAll sends devices what they are asked, and notes in all which could not be.
func (s *Service) sendAll(ctx context.Context, all []due) error {
	type result struct {
		i   int
		err error
	}
	results := make(chan result, len(all))
	for i, x := range all {
		about, body, err := orderFor(x.action, s.granted(x), x.firmware, x.stage, x.id)
		if err == nil {
			// Whoever is away for longer hears it again when it says that it is managed.
			err = s.send(ctx, x.device, about, body, 1, s.Now().Add(patience), func(err error) { results <- result{i, err} })
		}
		if err != nil {
			results <- result{i, err}
		}
	}
	for range all {
		select {
		case r := <-results:
			if x := &all[r.i]; engine.Away(r.err) {
				x.retry = time.Second
			} else if r.err != nil {
				x.retry = retry
				s.log.Info("device management: a device could not be asked; trying again", "org", x.device.Org, "device", x.device.target(), "err", r.err)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (s *Service) due(ctx context.Context) ([]due, error) {
	const q = `SELECT t.org, t.type, t.device, t.request, t.stage, t.asked, t.send_at, r.action, r.parameters, COALESCE(m.firmware, '{}')
			FROM management_target t JOIN management_request r ON r.org = t.org AND r.id = t.request
			LEFT JOIN managed_device m ON m.org = t.org AND m.type = t.type AND m.device = t.device
			WHERE t.send_at <> 0 ORDER BY t.send_at LIMIT $1`
	return store.List(store.ForAll(ctx), s.DB, func(x *due, row store.Scanner) error {
		var parameters, firmware string
		if err := row.Scan(&x.device.Org, &x.device.Type, &x.device.ID, &x.request, &x.stage, &x.id, &x.at, &x.action, &parameters, &firmware); err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(firmware), &x.firmware); err != nil {
			return err
		}
		return json.Unmarshal([]byte(parameters), &x.parameters)
	}, q, batch)
}

// noteSent stores what was sent, unless the device was asked something else since.
func (s *Service) noteSent(ctx context.Context, all []due) error {
	now := s.Now()
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		// Who has answered meanwhile is not asked again. Who has come back may have heard it
		// or not, and is asked once more when the patience is over.
		const q = `UPDATE management_target SET sends = sends + 1, sent_at = $6,
				send_at = CASE send_at WHEN 0 THEN 0 WHEN $7 THEN CAST($8 AS BIGINT) ELSE CAST($9 AS BIGINT) END
			WHERE org = $1 AND request = $2 AND type = $3 AND device = $4 AND asked = $5`
		for _, x := range all {
			var again int64
			if x.retry > 0 {
				again = now.Add(x.retry).UnixMicro()
			}
			if _, err := tx.ExecContext(ctx, q, x.device.Org, x.request, x.device.Type, x.device.ID, x.id, now.UnixMicro(), x.at, again, now.Add(patience).UnixMicro()); err != nil {
				return fmt.Errorf("note what was sent: %w", err)
			}
		}
		return nil
	})
}

// end ends requests whose time is over and devices that have not said for too long
// that they are managed, and forgets what is old.
func (s *Service) end(ctx context.Context) error {
	for _, x := range []struct {
		do   func(context.Context) (int, error)
		most int
	}{{s.endDormant, batch}, {s.endLate, lateAtOnce}} {
		for n := x.most; n == x.most; {
			var err error
			if n, err = x.do(ctx); err != nil {
				return err
			}
		}
	}
	now := s.Now()
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if _, err := tx.ExecContext(ctx, `DELETE FROM management_request WHERE expires_at < $1`, now.Add(-keepRequest).UnixMicro()); err != nil {
			return fmt.Errorf("delete old requests: %w", err)
		}
		_, err := tx.ExecContext(ctx, `DELETE FROM device_log WHERE received_at < $1`, now.Add(-KeepLog).UnixMicro())
		return errs.While("delete old log entries", err)
	})
}

// lateAtOnce is how many requests, of thousands of devices each, end in one transaction.
const lateAtOnce = 10

// keeper is who ends what has taken too long.
var keeper = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "management"}}

// endLate ends some requests whose time is over, and returns how many.
func (s *Service) endLate(ctx context.Context) (n int, err error) {
	now := s.Now().UnixMicro()
	err = s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		type late struct {
			org     auth.OrgID
			request string
			devices int
		}
		const q = `SELECT org, request, COUNT(*) FROM management_target WHERE status = 1 AND expires_at <= $1 GROUP BY org, request ORDER BY org, request LIMIT $2`
		all, err := store.List(ctx, tx, func(x *late, row store.Scanner) error {
			return row.Scan(&x.org, &x.request, &x.devices)
		}, q, now, lateAtOnce)
		if err != nil {
			return err
		}
		n = len(all)
		for _, x := range all {
			const end = `UPDATE management_target SET status = $3, message = 'the device did not say in time that it is done', send_at = 0, asked = '', updated_at = $4
				WHERE org = $1 AND request = $2 AND status = 1`
			if _, err := tx.ExecContext(ctx, end, x.org, x.request, int(TimedOut), now); err != nil {
				return fmt.Errorf("end request: %w", err)
			}
			if err := keeper.Record(ctx, tx, x.org, "request.timeout", x.request, map[string]any{"devices": x.devices}); err != nil {
				return err
			}
		}
		return nil
	})
	return n, err
}

func (s *Service) endDormant(ctx context.Context) (n int, err error) {
	err = s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		const q = `SELECT org, type, device FROM managed_device WHERE dormant_at <> 0 AND dormant_at <= $1 ORDER BY dormant_at LIMIT $2`
		all, err := store.List(ctx, tx, func(d *Name, row store.Scanner) error {
			return row.Scan(&d.Org, &d.Type, &d.ID)
		}, q, s.Now().UnixMicro(), batch)
		if err != nil {
			return err
		}
		n = len(all)
		for _, d := range all {
			if err := s.unmanage(ctx, tx, keeper, d, "device.dormant"); err != nil {
				return err
			}
		}
		return nil
	})
	return n, err
}
