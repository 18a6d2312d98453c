package lastevent

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Choice is whether, and for how many days, an organisation has its latest events
// kept.
type Choice struct {
	Kept bool
	Days int // 1 to MaxDays
}

// An Event is the latest of its name that a device has sent.
type Event struct {
	Type, Device string
	Name         string
	Format       string
	Payload      []byte
	Received     time.Time
}

// Choice returns what an organisation has chosen: nothing is kept unless it asks.
func (s *Service) Choice(ctx context.Context, a iam.Actor, org auth.OrgID) (c Choice, err error) {
	ctx, _, err = s.Devices.Reach(ctx, a, org, rbac.OrgRead, rbac.Shared)
	if err != nil {
		return c, err
	}
	c, err = store.Read(ctx, s.DB, func(tx *store.Tx) (Choice, error) {
		return readChoice(ctx, tx, org)
	})
	return c, outage.Wrap(err)
}

func readChoice(ctx context.Context, tx *store.Tx, org auth.OrgID) (Choice, error) {
	c := Choice{Days: DefaultDays}
	err := tx.QueryRowContext(ctx, `SELECT kept, days FROM latest_config WHERE org = $1`, org).Scan(&c.Kept, &c.Days)
	return c, store.NoRow(err, nil)
}

// Choose changes what is kept. What was kept goes when nothing is to be kept any more.
//
// It takes org:write. A trusted backend, which has limit:write and event:receive, may turn the
// cache on where nobody has chosen yet, since Watson applications do that when they start.
func (s *Service) Choose(ctx context.Context, a iam.Actor, org auth.OrgID, c Choice) error {
	notOwner := s.mayForAll(ctx, a, org, rbac.OrgWrite)
	if notOwner != nil && (!c.Kept || s.mayForAll(ctx, a, org, rbac.LimitWrite, rbac.EventReceive) != nil) {
		return notOwner
	}
	ctx = iam.ForOrg(ctx, org)
	if c.Days < 1 || c.Days > MaxDays {
		return errs.E(errs.Invalid, "days must be 1 to %d, is %d", MaxDays, c.Days)
	}
	err := outage.Wrap(s.DB.Update(ctx, func(tx *store.Tx) error {
		before, err := readChoice(ctx, tx, org)
		if err != nil {
			return err
		}
		if notOwner != nil && c != before {
			chosen, err := store.Column[bool](ctx, tx, `SELECT kept FROM latest_config WHERE org = $1`, org)
			if err != nil {
				return fmt.Errorf("read choice: %w", err)
			}
			if len(chosen) > 0 {
				return notOwner
			}
		}
		const q = `INSERT INTO latest_config (org, kept, days) VALUES ($1, $2, $3)
			ON CONFLICT (org) DO UPDATE SET kept = excluded.kept, days = excluded.days`
		if _, err := tx.ExecContext(ctx, q, org, c.Kept, c.Days); err != nil {
			return fmt.Errorf("write choice: %w", err)
		}
		if !c.Kept {
			if _, err := tx.ExecContext(ctx, `DELETE FROM latest_event WHERE org = $1`, org); err != nil {
				return fmt.Errorf("delete events: %w", err)
			}
		}
		return a.Record(ctx, tx, org, "org.latest", string(org), map[string]any{"kept": c.Kept, "days": c.Days, "before": map[string]any{"kept": before.Kept, "days": before.Days}})
	}))
	if err != nil {
		return err
	}
	if f := s.feedOf(org); f != nil && !c.Kept {
		f.discard()
	}
	s.supervisor.Wake()
	return nil
}

// mayForAll checks that a has the permissions for all devices.
func (s *Service) mayForAll(ctx context.Context, a iam.Actor, org auth.OrgID, permissions ...rbac.Permission) error {
	for _, p := range permissions {
		_, _, err := s.Devices.Reach(ctx, a, org, p, rbac.WholeOrg)
		if err != nil {
			return err
		}
	}
	return nil
}

// Events returns the latest events of a device by name, to who may receive them. name
// chooses one; empty: all. errs.NotFound: nothing is kept, or none of that name.
func (s *Service) Events(ctx context.Context, a iam.Actor, org auth.OrgID, typ, device, event string) (all []Event, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.EventReceive, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	d := records.DeviceName{Type: typ, ID: device}
	err = outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		handedOver, err := reach.DeviceSince(ctx, tx, typ, device)
		if err != nil {
			return err
		}
		c, err := readChoice(ctx, tx, org)
		if err != nil {
			return err
		}
		if !c.Kept {
			return errs.E(errs.NotFound, "the latest events of this organisation are not kept; that can be turned on")
		}
		since := max(s.Now().AddDate(0, 0, -c.Days).UnixMicro(), store.MicrosOrZero(handedOver))
		all, err = read(ctx, tx, org, typ, device, event, since)
		return err
	}))
	if err == nil && event != "" && len(all) == 0 {
		err = errs.E(errs.NotFound, "the device has not sent such an event lately")
	}
	if err != nil {
		return nil, err
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	for i, e := range all {
		if all[i].Payload, err = sealer.Open(nil, e.Payload, bound(d, e.Name)); err != nil {
			return nil, outage.Wrap(err)
		}
	}
	return all, nil
}

func read(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, device, event string, since int64) (all []Event, err error) {
	const q = `SELECT event, format, payload, received_at FROM latest_event
		WHERE org = $1 AND type = $2 AND device = $3 AND received_at >= $4 AND ($5 = '' OR event = $5) ORDER BY event`
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		e := Event{Type: typ, Device: device}
		if err := rows.Scan(&e.Name, &e.Format, &e.Payload, store.UnixTime(&e.Received)); err != nil {
			return err
		}
		all = append(all, e)
		return nil
	}, q, org, typ, device, since, event)
	return all, errs.While("list events", err)
}
