package applications

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxMonitors   = 100
	monitorToken  = "monitor" // keeps its hashes apart from those of other tokens
	monitorMoment = time.Hour // how exactly it is known when one came last
)

// A Monitor is a program, such as Prometheus, that reads the numbers of the
// installation, and may do nothing else.
type Monitor struct {
	Name    string
	Created time.Time
	Used    time.Time // to the hour; zero: never
}

// ScanRow reads the value from a database row.
func (m *Monitor) ScanRow(row store.Scanner) error {
	return row.Scan(&m.Name, store.UnixTime(&m.Created), store.Time(&m.Used))
}

// Monitors lists all monitors by name.
func (r *Service) Monitors(ctx context.Context, a iam.Actor) ([]Monitor, error) {
	if err := a.MayAdminister(); err != nil {
		return nil, err
	}
	return iam.List[Monitor](store.ForAll(ctx), r.core, `SELECT name, created_at, used_at FROM monitor ORDER BY name LIMIT $1`, maxMonitors)
}

// CreateMonitor makes a monitor and its token, which is never shown again.
func (r *Service) CreateMonitor(ctx context.Context, a iam.Actor, name string) (Monitor, secret.String, error) {
	if err := a.MayAdminister(); err != nil {
		return Monitor{}, secret.String{}, err
	}
	if err := auth.CheckName("name", name); err != nil {
		return Monitor{}, secret.String{}, err
	}
	m, token := Monitor{Name: name, Created: r.core.Now()}, tokens.NewToken()
	ctx = store.ForAll(ctx)
	err := r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "monitor.create", Target: name}
		var all, same int
		if err := tx.QueryRowContext(ctx, `SELECT count(*), COALESCE(SUM(CASE WHEN name = $1 THEN 1 ELSE 0 END), 0) FROM monitor`, name).Scan(&all, &same); err != nil {
			return e, fmt.Errorf("count monitors: %w", err)
		}
		switch {
		case same > 0:
			return e, errs.E(errs.Conflict, "there is a monitor %q already", name)
		case all >= maxMonitors:
			return e, errs.E(errs.Exhausted, "there are already %d monitors, the maximum; delete one first", all)
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO monitor (name, hash, created_at) VALUES ($1, $2, $3)`,
			name, tokens.FindHash(r.core.Ring, monitorToken, token), m.Created.UnixMicro())
		return e, errs.While("insert monitor", err)
	})
	if err != nil {
		return Monitor{}, secret.String{}, err
	}
	return m, token, nil
}

// DeleteMonitor ends a monitor. Its next request is refused.
func (r *Service) DeleteMonitor(ctx context.Context, a iam.Actor, name string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	ctx = store.ForAll(ctx)
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "monitor.delete", Target: name}
		res, err := tx.ExecContext(ctx, `DELETE FROM monitor WHERE name = $1`, name)
		return e, store.Found(res, err, errs.E(errs.NotFound, "monitor %q not found", iam.Clip(name)))
	})
}

// CheckMonitor lets in who has the token of a monitor.
func (r *Service) CheckMonitor(ctx context.Context, token secret.String) error {
	ctx = store.ForAll(ctx)
	var m Monitor
	if err := r.core.View(ctx, func(tx *store.Tx) (err error) {
		const q = `SELECT name, created_at, used_at FROM monitor WHERE hash = $1`
		m, err = iam.One[Monitor](tx.QueryRowContext(ctx, q, tokens.FindHash(r.core.Ring, monitorToken, token)), errs.E(errs.Unauthenticated, "the token is wrong"))
		return err
	}); err != nil {
		return err
	}
	if now := r.core.Now(); now.Sub(m.Used) >= monitorMoment {
		err := r.core.DB.Update(ctx, func(tx *store.Tx) error {
			return store.Exec(ctx, tx, `UPDATE monitor SET used_at = $2 WHERE name = $1`, m.Name, now.UnixMicro())
		})
		if err != nil { // the numbers are needed most when nothing can be written
			r.core.Log.ErrorContext(ctx, "cannot store when a monitor was last used", "monitor", m.Name, "err", err)
		}
	}
	return nil
}
