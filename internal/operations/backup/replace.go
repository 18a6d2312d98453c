package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dump"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// restoreBatch is how many rows of one table a restore into a running server changes in one transaction.
const restoreBatch = 1000

// A replacement puts the checked copy of an organisation into the running server.
//
// One transaction replaces all small tables. Large ones would keep the database's writer from all other
// organisations for minutes, so they are emptied before it and filled after it, in batches. Meanwhile the
// organisation is closed (records.BeginRestore). After a crash it stays so until it is restored again.
type replacement struct {
	*Service
	actor             iam.Actor
	org               auth.OrgID
	src               *Source
	state             *sqlite.DB    // the backup's
	ring              *keyring.Ring // the backup's
	messages, history archive.Records

	small, large dump.Schema
	closes       bool // the organisation is closed until the end
	begun        bool // something has changed

	known     decision.Journal // the running server's, when the restore began
	knownUpTo int64            // its highest stamp then
	unknown   []decision.Entry // what the running server lacked
}

func (r *replacement) run(ctx context.Context) error {
	ctx = store.ForAll(ctx)
	if err := r.plan(ctx); err != nil {
		return err
	}
	var err error
	if r.src.onCopy, err = r.IsCopy(ctx, r.org); err != nil {
		return err
	}
	if err := r.endFormerHolds(ctx); err != nil { // first, so that a later deletion disables them again
		return err
	}
	if err := r.repeatKnown(ctx); err != nil {
		return err
	}
	replace := r.atOnce
	if r.closes {
		replace = r.inBatches
	}
	err = r.Replacing(ctx, r.org, func() error { return replace(ctx) })
	if err == nil {
		err = r.EraseAgain(ctx, r.org, r.state)
	}
	if r.begun && !errors.Is(err, archive.ErrDeleted) {
		return errs.While("the organisation is only partly restored; fix the cause and restore it again", err)
	}
	return err
}

// plan refuses a backup that cannot be restored completely, and sorts the tables into small and large.
func (r *replacement) plan(ctx context.Context) error {
	isRestoring := func(tx *store.Tx) (bool, error) { return records.OrgRestoring(ctx, tx, r.org) }
	incomplete, err := store.Read(ctx, r.state, isRestoring)
	if err != nil {
		return err
	}
	if incomplete {
		return errors.New("this backup was made while the organisation was only partly restored; choose an earlier one with --at")
	}
	interrupted, err := store.Read(ctx, r.DB, isRestoring)
	if err != nil {
		return err
	}
	all, err := dump.ReadSchema(ctx, r.state)
	if err != nil {
		return err
	}
	all = all.ForSQLite().Without("data_key") // its row is merged, not copied
	if err := r.checkConflicts(ctx, all); err != nil {
		return err
	}
	// The tables in current are restored with a new organisation's row, because a second attempt would leave them alone.
	r.large, err = r.batches().Large(ctx, all.Without(current...), r.DB, r.state)
	r.small = all.Without(r.large.Names()...)
	r.closes = interrupted || len(r.large) > 0
	return err
}

// movable names the things that one organisation can give up and another can take, by table.
var movable = map[string]string{"client_authority_key": "certificate authority", "org_server_name": "host name"}

// checkConflicts refuses a backup with a row whose unique key belongs to another organisation now.
func (r *replacement) checkConflicts(ctx context.Context, schema dump.Schema) error {
	exists, err := store.Read(ctx, r.DB, func(tx *store.Tx) (bool, error) { return records.OrgExists(ctx, tx, r.org) })
	if err != nil {
		return err
	}
	if exists {
		schema = schema.Without(current...)
	}
	conflicts, err := r.batches().Conflicts(ctx, schema, r.state, r.DB)
	if err != nil || len(conflicts) == 0 {
		return err
	}
	var taken []string
	for _, c := range conflicts {
		thing := cmp.Or(movable[c.Table], "record in "+c.Table)
		taken = append(taken, fmt.Sprintf("a %s that organisation %s has now", thing, c.Holder))
	}
	return errs.E(errs.Conflict, "nothing was restored: the backup has %s, and only one organisation can have it; "+
		"remove it there, or choose another backup with --at", some(taken, ", and "))
}

func (r *replacement) batches() dump.Batches {
	return dump.Batches{Org: string(r.org), Size: r.batch, Update: r.update}
}

// update runs a transaction, unless the organisation has been deleted meanwhile.
func (r *replacement) update(ctx context.Context, fn func(*store.Tx) error) error {
	return r.DB.Update(ctx, func(tx *store.Tx) error {
		if err := refuseDeleted(ctx, tx, r.org); err != nil {
			return err
		}
		if !r.begun {
			if err := errors.Join(artifact.NoteReplaced(ctx, tx, r.org), r.keepUnknown(ctx, tx)); err != nil {
				return err
			}
		}
		tx.UnlessUndone(func() { r.begun = true })
		return decision.Unrecorded(ctx, tx, func() error { return fn(tx) })
	})
}

func refuseDeleted(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	deleted, err := records.OrgRetired(ctx, tx, org)
	if deleted {
		return archive.ErrDeleted
	}
	return err
}

func (r *replacement) atOnce(ctx context.Context) error {
	return r.Engine.Import(ctx, r.org, r.messages, func() error {
		if err := r.announced(ctx, r.replaceSmall); err != nil {
			return err
		}
		// A backup from an older release has no history of rights.
		return errors.Join(r.Registry.Ledger.RecordRights(ctx), r.Series.Import(ctx, r.org, r.history))
	})
}

func (r *replacement) inBatches(ctx context.Context) error {
	if err := r.announced(ctx, r.closeOrg); err != nil {
		return err
	}
	if err := r.batches().Empty(ctx, r.large, r.DB); err != nil {
		return err
	}
	if err := r.update(ctx, func(tx *store.Tx) error { return r.replaceSmall(ctx, tx) }); err != nil {
		return err
	}
	if err := r.batches().Copy(ctx, r.large, r.state); err != nil {
		return err
	}
	if err := r.Engine.Import(ctx, r.org, r.messages, func() error { return r.Series.Import(ctx, r.org, r.history) }); err != nil {
		return err
	}
	if err := r.announced(ctx, r.openOrg); err != nil {
		return err
	}
	// Commit point: the organisation is whole.
	return r.Registry.Ledger.RecordRights(ctx)
}

// announced runs a transaction, and then triggers a new check of every client.
func (r *replacement) announced(ctx context.Context, fn func(context.Context, *store.Tx) error) error {
	return r.Registry.ChangeOutside(ctx, func() error {
		defer r.Registry.Restored(r.org) // a commit that fails may have happened
		return r.update(ctx, func(tx *store.Tx) error { return fn(ctx, tx) })
	})
}

func (r *replacement) closeOrg(ctx context.Context, tx *store.Tx) error {
	exists, err := records.OrgExists(ctx, tx, r.org)
	if err != nil || !exists {
		return err
	}
	if err := records.BeginRestore(ctx, tx, r.org); err != nil {
		return err
	}
	return r.actor.Record(ctx, tx, r.org, "org.disable", string(r.org), map[string]any{"restoring": r.src.Time})
}

func (r *replacement) openOrg(ctx context.Context, tx *store.Tx) error {
	if err := records.EndRestore(ctx, tx, r.org); err != nil {
		return err
	}
	return r.complete(ctx, tx)
}

func (r *replacement) replaceSmall(ctx context.Context, tx *store.Tx) error {
	exists, err := records.OrgExists(ctx, tx, r.org)
	if err != nil {
		return err
	}
	schema := r.small
	if exists {
		schema = schema.Without(current...)
	}
	if err := schema.Empty(ctx, tx, string(r.org)); err != nil {
		return err
	}
	restore := func() error { return copyRows(ctx, schema, r.state, tx, r.org) }
	if err := limits.KeepOperatorLimits(ctx, tx, r.org, restore); err != nil {
		return err
	}
	if err := r.Ring.Import(ctx, tx, r.ring, r.org); err != nil {
		return err
	}
	if !r.closes {
		return r.complete(ctx, tx)
	}
	if !exists {
		if err := r.closeOrg(ctx, tx); err != nil {
			return err
		}
	}
	return r.newGap(tx).save(ctx, tx, r.org) // from now on, the backup's commands must not be sent again
}

// complete repeats what was decided during the restore, and records the restore.
func (r *replacement) complete(ctx context.Context, tx *store.Tx) error {
	meanwhile, err := r.decidedMeanwhile(ctx, tx)
	if err != nil {
		return err
	}
	if _, err := r.Decisions.Repeat(ctx, tx, meanwhile); err != nil {
		return err
	}
	if err := r.src.quarantineLost(ctx, tx); err != nil {
		return err
	}
	return r.newGap(tx).record(ctx, tx, r.actor, r.org, r.src)
}

// newGap returns the gap up to now, which holds once tx is committed.
func (r *replacement) newGap(tx *store.Tx) Gap {
	gap := newGap(r.src.Time)
	tx.OnCommit(func() { r.gaps.Store(r.org, gap) })
	return gap
}

// reportInterrupted logs the restores that a crash has ended. They cannot go on, because their keys were not stored.
func (s *Service) reportInterrupted(ctx context.Context) {
	orgs, err := store.Column[string](store.ForAll(ctx), s.DB, records.RestoringOrgs)
	if err != nil && ctx.Err() == nil {
		s.Log.Warn("backup: cannot look for interrupted restores", "err", err)
	}
	for _, org := range orgs {
		s.Log.Error("backup: a restore was interrupted; the organisation is disabled until you restore it again", "org", org)
	}
}
