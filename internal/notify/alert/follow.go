package alert

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Follow lets an alert follow the state of what it is about, within the caller's
// transaction: Open raises it, and any other state changes it. The caller records those.
func (s *Service) Follow(ctx context.Context, tx *store.Tx, a Alert, state string) error {
	if state == Open {
		tx.OnCommit(s.outbox.Wake)
		return s.raiseIn(ctx, tx, a)
	}
	subject := safetext.Printable(a.Subject, maxText)
	return store.Exec(ctx, tx, `UPDATE alert SET state = $4, changed_at = $5 WHERE org = $1 AND rule = $2 AND subject IN ($3, $6) AND state <> 'resolved'`,
		a.Org, a.Rule, subject, state, s.Now().UnixMicro(), sealed.AlertSubject.Hash(tx, subject))
}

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

// ResolveRule resolves all alerts of a rule about the whole server.
func (s *Service) ResolveRule(ctx context.Context, rule string) error {
	open, err := view[Alert](store.ForAll(ctx), s.DB, `SELECT `+alertColumns+` FROM alert WHERE rule = $1 AND state <> 'resolved'`, rule)
	if err != nil {
		return err
	}
	for _, a := range open {
		if err := s.Resolve(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// resolvedAtOnce keeps a transaction of Resolve short.
const resolvedAtOnce = 300
