package alert

import (
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The alert about a Condition is resolved by whoever knows that condition. If its end is a change in the
// database, they call Follow in that transaction. Otherwise they call Recheck from time to time, which
// starts from the stored alerts, and so also ends those from before a restart or a change of leader.
// Both lead to endCondition.

// sameAlerts selects the alerts with one organisation, rule and subject. Its arguments come from Alert.sameArgs.
const sameAlerts = `org = $1 AND rule = $2 AND subject IN ($3, $4)`

// StoredSubject returns a subject as stored alerts have it.
func StoredSubject(subject string) string { return safetext.Printable(subject, maxText) }

func (a Alert) sameArgs(tx *store.Tx, more ...any) []any {
	subject := StoredSubject(a.Subject)
	return append([]any{a.Org, a.Rule, subject, sealed.AlertSubject.Hash(tx, subject)}, more...)
}

// Follow lets an alert follow the state of what it is about, within the caller's
// transaction: Open raises it, and any other state changes it. The caller records those.
// If a Condition is resolved, those who were told of it get an all-clear.
func (s *Service) Follow(ctx context.Context, tx *store.Tx, a Alert, state string) error {
	switch {
	case state == Open:
		tx.OnCommit(s.outbox.Wake)
		return s.RaiseIn(ctx, tx, a)
	case state == Resolved && a.About().Kind == Condition:
		return s.endCondition(ctx, tx, a)
	}
	return s.setStates(ctx, tx, a, state)
}

func (s *Service) setStates(ctx context.Context, tx *store.Tx, a Alert, state string) error {
	const q = `UPDATE alert SET state = $5, changed_at = $6 WHERE ` + sameAlerts + ` AND state <> 'resolved'`
	return store.Exec(ctx, tx, q, a.sameArgs(tx, state, s.Now().UnixMicro())...)
}

// Replace raises an alert in place of the earlier ones about its subject, which would only count it. They get no all-clear.
func (s *Service) Replace(ctx context.Context, tx *store.Tx, a Alert) error {
	if err := s.setStates(ctx, tx, a, Resolved); err != nil {
		return err
	}
	return s.Follow(ctx, tx, a, Open)
}

// resolvedAtOnce keeps a transaction of Resolve short.
const resolvedAtOnce = 300

// Resolve resolves the alerts with the Org, Rule and Subject of some, because their cause has ended.
// All are of one organisation.
func (s *Service) Resolve(ctx context.Context, some ...Alert) error {
	for chunk := range slices.Chunk(some, resolvedAtOnce) {
		err := s.DB.Update(store.ForOrg(ctx, string(chunk[0].Org)), func(tx *store.Tx) error {
			for _, a := range chunk {
				if err := s.Follow(ctx, tx, a, Resolved); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// A Check reports whether the condition of an alert still holds. One that cannot tell returns true, or an error.
type Check func(context.Context, Alert) (holds bool, err error)

// Recheck resolves the alerts of some rules whose condition has ended. It calls holds once for each rule and subject,
// one organisation after another. An alert and its reminders count as one, from the First to the Last of them.
func (s *Service) Recheck(ctx context.Context, holds Check, rules ...string) error {
	var failed error
	for _, rule := range rules {
		all, err := s.unresolved(ctx, rule)
		if err != nil {
			return errors.Join(failed, err)
		}
		for _, a := range all {
			if err := s.recheck(ctx, holds, a); err != nil {
				failed = err // the others are still checked
			}
		}
	}
	return failed
}

func (s *Service) unresolved(ctx context.Context, rule string) (merged []Alert, err error) {
	const q = `SELECT ` + alertColumns + ` FROM alert WHERE rule = $1 AND state <> 'resolved' ORDER BY rule, org, subject, last_at`
	all, err := view[Alert](store.ForAll(ctx), s.DB, q, rule)
	for _, a := range all {
		if i := len(merged) - 1; i >= 0 && merged[i].Org == a.Org && merged[i].Subject == a.Subject {
			merged[i].Last = a.Last
		} else {
			merged = append(merged, a)
		}
	}
	return merged, err
}

func (s *Service) recheck(ctx context.Context, holds Check, a Alert) error {
	still, err := holds(ctx, a)
	if err != nil || still {
		return err
	}
	return s.DB.Update(store.ForOrg(ctx, string(a.Org)), func(tx *store.Tx) error {
		const q = `SELECT COUNT(*) FROM alert WHERE ` + sameAlerts + ` AND state <> 'resolved' AND last_at > $5`
		raisedMeanwhile, err := store.Value[int](ctx, tx, q, a.sameArgs(tx, a.Last.UnixMicro())...)
		if err != nil || raisedMeanwhile > 0 {
			return err
		}
		return s.Follow(ctx, tx, a, Resolved)
	})
}

// ResolveRule resolves all alerts of a rule about the whole server.
func (s *Service) ResolveRule(ctx context.Context, rule string) error {
	return s.Recheck(ctx, func(context.Context, Alert) (bool, error) { return false, nil }, rule)
}
