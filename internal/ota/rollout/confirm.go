package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An AutoConfirm is a device's consent to all updates.
type AutoConfirm struct {
	Initiator, Remark string
	Since             time.Time // zero: it has given none
}

func autoConfirmOf(ctx context.Context, tx *store.Tx, device auth.Principal) (AutoConfirm, error) {
	typ, id := device.TypeAndID()
	fields := func(c *AutoConfirm) []any { return []any{&c.Initiator, &c.Remark, store.Time(&c.Since)} }
	all, err := store.Collect(ctx, tx, fields, `SELECT initiator, remark, created_at FROM device_auto_confirm WHERE org = $1 AND type = $2 AND device = $3`, device.Org, typ, id)
	if err != nil || len(all) == 0 {
		return AutoConfirm{}, err
	}
	return all[0], nil
}

// AutoConfirmOf returns whether a device has consented to all updates.
func (s *Service) AutoConfirmOf(ctx context.Context, device auth.Principal) (c AutoConfirm, err error) {
	err = s.view(ctx, device.Org, func(tx *store.Tx) error {
		c, err = autoConfirmOf(ctx, tx, device)
		return err
	})
	return c, err
}

// SetAutoConfirm stores a device's consent to all updates, or with nil takes it back.
// Repeating either changes nothing.
func (s *Service) SetAutoConfirm(ctx context.Context, device auth.Principal, c *AutoConfirm) error {
	typ, id := device.TypeAndID()
	return s.ifNeeded(ctx, device.Org, func(tx *store.Tx) (writer, error) {
		old, err := autoConfirmOf(ctx, tx, device)
		if err != nil || old.Since.IsZero() == (c == nil) {
			return nil, err
		}
		q, args := `DELETE FROM device_auto_confirm WHERE org = $1 AND type = $2 AND device = $3`, []any{device.Org, typ, id}
		if c != nil {
			q = `INSERT INTO device_auto_confirm (org, type, device, initiator, remark, created_at) VALUES ($1, $2, $3, $4, $5, $6)`
			args = append(args, safetext.Printable(c.Initiator, 100), safetext.Printable(c.Remark, 300), s.Now().UnixMicro())
		}
		return func() error {
			_, err := tx.ExecContext(ctx, q, args...)
			if err != nil {
				return err
			}
			return iam.Actor{Principal: device}.Record(ctx, tx, device.Org, "rollout.auto_confirm", device.ID, map[string]any{"active": c != nil})
		}, nil
	})
}

// lacksConsent reports whether a device must confirm the update before it starts.
func lacksConsent(ctx context.Context, tx *store.Tx, device auth.Principal, a assignment) (bool, error) {
	if !a.in.Plan.Confirm || a.State != Waiting || a.confirmed {
		return false, nil
	}
	c, err := autoConfirmOf(ctx, tx, device)
	return c.Since.IsZero(), err
}

// Confirm records whether a device agrees to an update. A device that declines
// is asked again, and may agree later.
func (s *Service) Confirm(ctx context.Context, device auth.Principal, action int64, agrees bool, reason string) error {
	return s.change(ctx, device, func(_ *store.Tx, all []assignment) error {
		i := slices.IndexFunc(all, func(a assignment) bool { return a.in.Plan.Confirm && a.pending && a.action == action })
		if i < 0 {
			return errNotAsked
		}
		a := &all[i]
		if a.State != Waiting { // a repeated answer, or one that comes too late
			return nil
		}
		a.confirmed, a.Reason = agrees, ""
		if !agrees {
			a.Reason = "declined the update"
		}
		if !agrees && reason != "" {
			a.Reason += ": " + safetext.Printable(reason, 300)
		}
		return nil
	})
}
