package audit

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CheckTail is the quick check for every start: the newest records match their
// hashes, and the record still includes the saved checkpoint, if there is one.
// It returns ErrTampered if not, and errs.Invalid for an unreadable checkpoint.
func (l *Log) CheckTail(ctx context.Context, saved string) error {
	err := l.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		tree, err := readTree(ctx, tx)
		if err == nil {
			err = checkNewest(ctx, tx, tree.N)
		}
		if err != nil || saved == "" {
			return err
		}
		v, err := note.NewVerifier(l.verifier)
		if err != nil {
			return tampered("the key that verifies checkpoints is damaged")
		}
		old, err := openCheckpoint(saved, v)
		if err != nil || old.N == 0 {
			return err
		}
		if old.N > tree.N {
			return tampered("the audit log had %d entries and has only %d left", old.N, tree.N)
		}
		hash, err := tlog.TreeHash(old.N, hashReader(ctx, tx))
		if err == nil && hash != old.Hash {
			return tampered("the first %d entries of the audit log have changed", old.N)
		}
		return err
	})
	if errors.Is(err, sql.ErrNoRows) {
		return tampered("hashes are missing at the end of the audit log")
	}
	return err
}

func checkNewest(ctx context.Context, tx *store.Tx, size int64) error {
	var numbers []int64
	var hashes []tlog.Hash
	var redacted redactions
	err := eachRecord(ctx, tx, size-verifyPage, size, func(seq int64, _ auth.OrgID, _ int64, text []byte) error {
		r, _ := parseRecord(text, seq) // one that cannot be read is hashed as it is
		numbers, hashes = append(numbers, seq), append(hashes, redacted.add(r, text))
		return nil
	})
	if err != nil {
		return err
	}
	if size > 0 && (len(numbers) == 0 || numbers[len(numbers)-1] != size-1) { // Prune never removes the last one
		return tampered("entry %d, the last of the audit log, is missing", size-1)
	}
	for i, seq := range numbers {
		stored, err := hashReader(ctx, tx).ReadHashes([]int64{tlog.StoredHashIndex(0, seq)})
		if err != nil {
			return err
		}
		if stored[0] != hashes[i] {
			return tampered("entry %d of the audit log does not match its hash", seq)
		}
	}
	return redacted.waiting.end()
}

// Newest returns the number of records, and the time of the last one.
func (l *Log) Newest(ctx context.Context) (size int64, at time.Time, err error) {
	size, err = store.Value[int64](store.ForAll(ctx), l.db, `SELECT size FROM audit_head WHERE id = 1`)
	if err != nil {
		return 0, at, err
	}
	last, err := l.After(ctx, size-2, 1)
	if len(last) > 0 {
		at = last[0].Time
	}
	return size, at, err
}
