package alarm

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

const (
	keepCleared = 10_000 // alarms of an organisation
	applyChunk  = 50     // changes in one transaction, so that a storm delays no revocation
)

var self = registry.Actor{Principal: auth.Principal{Kind: auth.System, ID: auth.AlarmService}}

func (s *Service) apply(ctx context.Context, org auth.OrgID, changes []change) error {
	for chunk := range slices.Chunk(changes, applyChunk) {
		err := s.DB.Update(ctx, func(tx *store.Tx) (err error) {
			for _, c := range chunk {
				if c.standing {
					err = s.ring(ctx, tx, org, c)
				} else {
					err = s.clear(ctx, tx, org, c.last, `rule = $4 AND source = $5`, c.rule.Name, c.source)
				}
				if err != nil {
					return err
				}
			}
			_, err = tx.ExecContext(ctx, `DELETE FROM alarm WHERE org = $1 AND cleared_at > 0 AND cleared_at <
				(SELECT cleared_at FROM alarm WHERE org = $1 ORDER BY cleared_at DESC LIMIT 1 OFFSET $2)`, org, keepCleared)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) ring(ctx context.Context, tx *store.Tx, org auth.OrgID, c change) error {
	a := Alarm{org: org, ID: strings.ToLower(rand.Text()[:10]), Rule: c.rule.Name, Source: c.source, Severity: string(c.rule.Severity),
		Summary: alert.QuoteReading(c.rule.Condition(), number(c.value))}
	if c.rule.Silent != 0 {
		// A deleted device is silent on purpose, and so is everything while history is off.
		typ, id, _ := strings.Cut(c.source, ":")
		var expected bool
		err := tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM org o JOIN history_setting h ON h.org = o.id WHERE o.id = $1 AND h.enabled
			AND (o.profile <> $2 OR EXISTS (SELECT 1 FROM device WHERE org = $1 AND type = $3 AND id = $4)))`, org, registry.ProfileIoT2, typ, id).Scan(&expected)
		if a.Summary = c.rule.Condition() + "."; err != nil || !expected {
			return err
		}
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO alarm (org, id, rule, source, severity, summary, state, raised_at, reading_at) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
		org, a.ID, a.Rule, a.Source, a.Severity, a.Summary, Active, time.Now().UnixMicro(), c.last*1000)
	if err != nil {
		return err
	}
	tx.OnCommit(s.wake)
	return s.Alerts.Follow(ctx, tx, a.alert(), alert.Open) // which puts it on the audit record
}

// clear ends the standing alarms that where selects. Its arguments start at $4.
func (s *Service) clear(ctx context.Context, tx *store.Tx, org auth.OrgID, reading int64, where string, args ...any) error {
	all, err := queryAlarms(ctx, tx, `UPDATE alarm SET state = 'cleared', cleared_at = $2, reading_at = $3 WHERE org = $1 AND cleared_at = 0 AND `+where+` RETURNING `+columns,
		append([]any{org, time.Now().UnixMicro(), reading * 1000}, args...)...)
	for i := 0; i < len(all) && err == nil; i++ {
		if err = s.Alerts.Follow(ctx, tx, all[i].alert(), alert.Resolved); err == nil {
			err = self.Record(ctx, tx, org, "alarm.clear", all[i].ID, map[string]any{"rule": all[i].Rule})
		}
	}
	tx.OnCommit(s.wake)
	return err
}

// clearOrphans clears the alarms of deleted devices, which no reading will.
func (s *Service) clearOrphans(ctx context.Context, org auth.OrgID) error {
	ctx = store.ForOrg(ctx, string(org))
	standing, err := s.selectAlarms(ctx, `org = $1 AND cleared_at = 0 AND EXISTS (SELECT 1 FROM org WHERE id = $1 AND profile = $2)`, org, registry.ProfileIoT2)
	if err != nil || len(standing) == 0 {
		return err
	}
	gone := map[string]bool{}
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		for _, a := range standing {
			typ, id, _ := strings.Cut(a.Source, ":")
			found, err := store.Column[string](ctx, tx, `SELECT id FROM device WHERE org = $1 AND type = $2 AND id = $3`, org, typ, id)
			if gone[a.Source] = len(found) == 0; err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.judge(ctx, org, func(b *board, now time.Time) (changes []change) {
		for _, rules := range b.rules {
			for _, r := range rules {
				for source, w := range r.watches {
					if gone[source] && now.Sub(w.heard) > tidyEvery && w.set(false) {
						changes = append(changes, change{r, source, *w})
					}
				}
			}
		}
		return changes
	})
}
