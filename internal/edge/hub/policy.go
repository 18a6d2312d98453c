package hub

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/tunnel"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A TunnelPolicy is an organisation's rules for remote access.
type TunnelPolicy struct {
	Consent    bool  `json:"consent" doc:"Each tunnel needs the approval of someone with org:write."`
	MaxSeconds int64 `json:"max_seconds" minimum:"1" maximum:"43200" doc:"The longest life of a tunnel."`
}

var defaultPolicy = TunnelPolicy{MaxSeconds: 8 * 3600}

func readPolicy(ctx context.Context, tx *store.Tx, org auth.OrgID) (p TunnelPolicy, err error) {
	err = tx.QueryRowContext(ctx, `SELECT consent, max_seconds FROM edge_policy WHERE org = $1`, org).Scan(&p.Consent, &p.MaxSeconds)
	if errors.Is(err, sql.ErrNoRows) {
		return defaultPolicy, nil
	}
	return p, err
}

// Policy returns an organisation's rules for remote access.
func (s *Service) Policy(ctx context.Context, a iam.Actor, org auth.OrgID) (p TunnelPolicy, err error) {
	if ctx, _, err = s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.Shared); err != nil {
		return p, err
	}
	return store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (TunnelPolicy, error) {
		return readPolicy(ctx, tx, org)
	})
}

// SetPolicy replaces the rules, and ends the tunnels that break the new ones.
func (s *Service) SetPolicy(ctx context.Context, a iam.Actor, org auth.OrgID, p TunnelPolicy) error {
	if err := s.Access.May(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg); err != nil {
		return err
	}
	if p.MaxSeconds < 1 || p.MaxSeconds > int64(tunnel.MaxTime.Seconds()) {
		return errs.E(errs.Invalid, "the time limit must be from 1 second to 12 hours")
	}
	return s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO edge_policy (org, consent, max_seconds) VALUES ($1, $2, $3)
			ON CONFLICT (org) DO UPDATE SET consent = $2, max_seconds = $3`, org, p.Consent, p.MaxSeconds)
		if err != nil {
			return err
		}
		ended, err := store.Column[string](ctx, tx, `UPDATE edge_tunnel SET state = 'closed', ending = 'the policy changed', ends_at = $4
			WHERE org = $1 AND state <> 'closed' AND ends_at > $4 AND ($2 AND approved_by = '' AND state <> 'waiting' OR seconds > $3) RETURNING id`,
			org, p.Consent, p.MaxSeconds, time.Now().UnixMicro())
		if err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "tunnel.policy", string(org), map[string]any{"consent": p.Consent, "max_seconds": p.MaxSeconds, "ended": len(ended)})
	})
}
