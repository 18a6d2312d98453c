package alarm

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// keepCleared is how many cleared alarms an organisation keeps, besides one for each of its channels.
const keepCleared = 10_000

// A cleanup clears the alarms of a rule that was deleted, or replaced by another kind. It is stored until it is done.
type cleanup struct {
	rule, channel, reason string
	until                 int64 // later alarms belong to the rule's successor
}

func (c cleanup) changes(sources []string) (changes []change) {
	r := &running{Rule: Rule{Name: c.rule, Channel: c.channel}}
	for _, source := range sources {
		changes = append(changes, change{rule: r, source: source, reason: c.reason})
	}
	return changes
}

// clearRule clears a batch of a rule's alarms, and leaves the rest to a cleanup.
func (s *Service) clearRule(ctx context.Context, tx *store.Tx, org auth.OrgID, r Rule, reason string) error {
	if reason == reasonRuleDeleted && s.OnDelete != nil {
		if err := s.OnDelete(ctx, tx, org, r.Name); err != nil {
			return err
		}
	}
	if err := store.Exec(ctx, tx, `DELETE FROM alarm_late WHERE org = $1 AND rule = $2`, org, r.Name); err != nil {
		return err
	}
	sources, err := store.Column[string](ctx, tx, firingAfter, org, r.Name, "", s.batch, "")
	if err != nil {
		return err
	}
	c := cleanup{r.Name, r.Channel, reason, s.stamp()}
	const q = `INSERT INTO alarm_cleanup (org, rule, channel, reason, until_at) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (org, rule) DO UPDATE SET channel = $3, reason = $4, until_at = $5`
	if err := store.Exec(ctx, tx, q, org, c.rule, c.channel, c.reason, c.until); err != nil || len(sources) == 0 {
		return err
	}
	tx.OnCommit(s.wake)
	_, err = s.clearBatch(ctx, tx, org, c.changes(sources))
	return err
}

func (s *Service) readCleanups(ctx context.Context, org auth.OrgID) (map[string]cleanup, error) {
	const q = `SELECT rule, channel, reason, until_at FROM alarm_cleanup WHERE org = $1`
	all, err := store.Collect(ctx, s.DB, func(c *cleanup) []any { return []any{&c.rule, &c.channel, &c.reason, &c.until} }, q, org)
	byRule := map[string]cleanup{}
	for _, c := range all {
		byRule[c.rule] = c
	}
	return byRule, err
}

func (s *Service) cleanUp(ctx context.Context, org auth.OrgID, c cleanup) error {
	if err := s.cleanUpParts(ctx, org, c); err != nil {
		return err
	}
	err := s.eachFiring(ctx, org, &Rule{Name: c.rule}, func(sources []string) error {
		return s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
			for r := range b.all {
				if r.Name == c.rule && !r.isPart() {
					return s.review(ctx, b, r, sources) // the successor rule distinguishes its own alarms from the old ones
				}
			}
			return s.apply(ctx, org, c.changes(sources))
		})
	})
	if err != nil {
		return err
	}
	const pending = `DELETE FROM alarm_pending WHERE org = $1 AND rule = $2
		AND source IN (SELECT source FROM alarm_pending WHERE org = $1 AND rule = $2 ORDER BY source LIMIT $3)
		AND NOT EXISTS (SELECT 1 FROM alarm_rule WHERE org = $1 AND name = $2)`
	if err := s.deleteInBatches(ctx, pending, org, c.rule, s.batch); err != nil {
		return err
	}
	return s.changeRules(ctx, org, func(ctx context.Context) error {
		return s.DB.Update(ctx, func(tx *store.Tx) error {
			return store.Exec(ctx, tx, `DELETE FROM alarm_cleanup WHERE org = $1 AND rule = $2 AND until_at = $3`, org, c.rule, c.until)
		})
	})
}

// deleteInBatches repeats a statement until it affects no row.
func (s *Service) deleteInBatches(ctx context.Context, query string, args ...any) error {
	for {
		var n int64
		err := s.DB.Update(ctx, func(tx *store.Tx) (err error) {
			n, err = store.Affected(ctx, tx, query, args...)
			return err
		})
		if err != nil || n == 0 {
			return err
		}
	}
}

// prune deletes the cleared alarms beyond keep and one for each channel, oldest first.
func (s *Service) prune(ctx context.Context, org auth.OrgID, keep int64) error {
	channels, err := s.History.Store.Channels(ctx, org)
	if err != nil {
		return err
	}
	const cleared = ` FROM alarm WHERE org = $1 AND cleared_at > 0 `
	newest, err := store.Column[int64](ctx, s.DB, `SELECT raised_at`+cleared+`ORDER BY raised_at DESC LIMIT 1 OFFSET $2`, org, keep+channels)
	if err != nil || len(newest) == 0 {
		return err
	}
	// An alarm that has just cleared stays, because its readings may be seen again after a crash.
	const q = `DELETE FROM alarm WHERE org = $1 AND published = state AND cleared_at < $4 AND found_at < $4
		AND id IN (SELECT id` + cleared + `AND raised_at <= $2 ORDER BY raised_at LIMIT $3)`
	return s.deleteInBatches(ctx, q, org, newest[0], s.batch, s.now().Add(-time.Minute).UnixMicro())
}
