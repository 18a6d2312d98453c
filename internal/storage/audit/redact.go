package audit

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// redaction is the action of the record that vouches for redacted records of its organisation.
// Its detail "records" maps the sequence number of each redacted record to the hash of its new text.
const redaction = "audit.redact"

// A Redaction removes one person's data, or one kind of secret, from the log.
type Redaction struct {
	Person string   // their id, or a name for the secrets
	Terms  []string // in lower case; Edit sees only records whose text contains one
	// Edit changes Target, Detail or Address. It must change nothing in a record that it has edited before.
	Edit func(*Record)
}

// Redact replaces the texts of the records that r edits. Each keeps the hash of its original
// text, so that checkpoints still hold, and a new record vouches for its new text. After an
// interruption it can be called again. It returns ErrReading while the log is exported or verified.
func (l *Log) Redact(ctx context.Context, r Redaction) error {
	ctx = store.ForAll(ctx)
	for last := int64(-1); ; {
		var found []int64
		looked := 0
		err := l.db.View(ctx, func(tx *store.Tx) error {
			const q = `SELECT seq, org, number, record FROM audit_event WHERE seq > $1 ORDER BY seq LIMIT $2`
			return eachRow(ctx, tx, func(seq int64, _ auth.OrgID, _ int64, text []byte) error {
				last = seq
				looked++
				edited, err := r.apply(seq, text)
				if edited != nil {
					found = append(found, seq)
				}
				return err
			}, q, last, verifyPage)
		})
		if err == nil && len(found) > 0 {
			err = l.redactPage(ctx, r, found)
		}
		if err != nil {
			return fmt.Errorf("redact audit records: %w", err)
		}
		if looked < verifyPage {
			return nil
		}
	}
}

// apply returns the redacted record, or nil if r leaves it as it is.
func (r Redaction) apply(seq int64, text []byte) (*Record, error) {
	lower := bytes.ToLower(text)
	if !slices.ContainsFunc(r.Terms, func(term string) bool { return bytes.Contains(lower, []byte(term)) }) {
		return nil, nil
	}
	record, err := parseRecord(text, seq)
	if err != nil || record.Action == redaction || record.Action == pruned {
		return nil, err
	}
	before, err := record.encode()
	if err != nil {
		return nil, err
	}
	edited := record
	r.Edit(&edited)
	record.Target, record.Detail, record.Address = edited.Target, edited.Detail, edited.Address
	after, err := record.encode()
	if err != nil || bytes.Equal(before, after) {
		return nil, err
	}
	leaf := record.leaf(text)
	record.Original = &leaf
	if record.Format != firstFormat {
		record.Salt = rand.Text() // with the old one, guesses could be tried against Original
	}
	return &record, nil
}

func (l *Log) redactPage(ctx context.Context, r Redaction, seqs []int64) error {
	if !l.reading.TryLock() {
		return errs.Wrap(errs.Conflict, ErrReading, ErrReading.Error())
	}
	defer l.reading.Unlock()
	return l.db.Update(ctx, func(tx *store.Tx) error {
		tx.Raise(store.Urgent)
		vouched := map[auth.OrgID]map[string]any{}
		var rows []row
		err := eachRecord(ctx, tx, seqs[0], seqs[len(seqs)-1]+1, func(seq int64, org auth.OrgID, number int64, text []byte) error {
			rows = append(rows, row{seq, org, number, text})
			return nil
		})
		if err != nil {
			return err
		}
		for _, old := range rows {
			record, err := r.apply(old.seq, old.text)
			if err != nil {
				return err
			}
			if record == nil {
				continue
			}
			text, err := replace(ctx, tx, old, *record)
			if err != nil {
				return err
			}
			if vouched[old.org] == nil {
				vouched[old.org] = map[string]any{}
			}
			vouched[old.org][strconv.FormatInt(old.seq, 10)] = tlog.RecordHash(text).String()
		}
		for org, records := range vouched {
			e := Event{Org: org, Actor: auth.Principal{Kind: auth.System, ID: "audit"}, Action: redaction, Target: r.Person,
				Detail: map[string]any{"records": records}}
			if err := appendEvent(ctx, tx, e, time.Now(), rand.Text()); err != nil {
				return err
			}
		}
		return nil
	})
}

// replace stores the redacted form of a record, and returns its text.
func replace(ctx context.Context, tx *store.Tx, old row, r Record) ([]byte, error) {
	if err := checkRedactable(ctx, tx, old, r); err != nil {
		return nil, err
	}
	text, err := r.encode()
	if err != nil {
		return nil, err
	}
	err = sealed.Exec(ctx, tx, `UPDATE audit_event SET record = $2 WHERE seq = $1`, r.Seq, sealed.AuditRecord.Arg(string(text), r.Seq))
	if err != nil {
		return nil, err
	}
	c := terms(r)
	const q = `UPDATE audit_search SET target = $3, address = $4 WHERE org = $1 AND seq = $2`
	return text, store.Exec(ctx, tx, q, string(old.org), r.Seq, targetTerm(tx, c[3]), c[4])
}

// checkRedactable keeps a redaction from vouching for a record that somebody has tampered with.
func checkRedactable(ctx context.Context, tx *store.Tx, old row, r Record) error {
	stored, err := hashReader(ctx, tx).ReadHashes([]int64{tlog.StoredHashIndex(0, r.Seq)})
	if err != nil {
		return err
	}
	if stored[0] != *r.Original {
		return tampered("record %d does not match its hash", r.Seq)
	}
	if *r.Original == tlog.RecordHash(old.text) {
		return nil
	}
	waiting := unvouched{r.Seq: {old.org, tlog.RecordHash(old.text)}}
	const q = `SELECT seq FROM audit_search WHERE org = $1 AND action = $2 AND seq > $3`
	err = eachFound(ctx, tx, func(later Record) error { waiting.vouch(later); return nil }, q, string(old.org), redaction, r.Seq)
	return errors.Join(err, waiting.end())
}

// EachWithAction calls fn with each of an organisation's records that has an action, oldest first. It is for rare actions.
func EachWithAction(ctx context.Context, tx *store.Tx, org auth.OrgID, action string, fn func(Record) error) error {
	return eachFound(ctx, tx, fn, `SELECT seq FROM audit_search WHERE org = $1 AND action = $2 ORDER BY seq`, string(org), action)
}

// eachFound calls fn with each record whose sequence number a query selects.
func eachFound(ctx context.Context, tx *store.Tx, fn func(Record) error, query string, args ...any) error {
	seqs, err := store.Column[int64](ctx, tx, query, args...)
	if err != nil {
		return err
	}
	for _, seq := range seqs {
		records, err := readRecords(ctx, tx, []int64{seq})
		if err != nil {
			return err
		}
		if err := fn(records[0]); err != nil {
			return err
		}
	}
	return nil
}

// Size returns how many records have been appended, which is the sequence number of the next.
func Size(ctx context.Context, tx *store.Tx) (int64, error) {
	tree, err := readTree(ctx, tx)
	return tree.N, err
}

// Happened reports whether an organisation's log has a record of an action on a target.
func Happened(ctx context.Context, tx *store.Tx, org auth.OrgID, action, target string) (found bool, err error) {
	const q = `SELECT EXISTS (SELECT 1 FROM audit_search WHERE org = $1 AND target = $2 AND action || '' = $3)`
	err = tx.QueryRowContext(ctx, q, string(org), targetTerm(tx, target), action).Scan(&found)
	return found, err
}

// ActorsByTarget returns who did one of two actions in an organisation, by target, the latest first.
// For a target that may be an e-mail address, see TargetKey.
func ActorsByTarget(ctx context.Context, tx *store.Tx, org auth.OrgID, action, other string) (map[string][]string, error) {
	type row struct{ target, actor string }
	const q = `SELECT target, actor FROM audit_search WHERE org = $1 AND action IN ($2, $3) ORDER BY seq DESC`
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.target, &r.actor} }, q, string(org), action, other)
	if err != nil {
		return nil, fmt.Errorf("search the audit log: %w", err)
	}
	actors := map[string][]string{}
	for _, r := range rows {
		actors[r.target] = append(actors[r.target], r.actor)
	}
	return actors, nil
}

// About calls visit with the records whose actor or target is a person, oldest first. visit
// runs outside any transaction.
func (l *Log) About(ctx context.Context, person string, visit func(Record) error) error {
	ctx = store.ForAll(ctx)
	l.reading.RLock()
	defer l.reading.RUnlock()
	seqs, err := store.Read(ctx, l.db, func(tx *store.Tx) ([]int64, error) {
		const in = `SELECT s.seq FROM audit_org o CROSS JOIN audit_search s WHERE s.org = o.org AND `
		const q = in + `s.actor IN ('person::' || $1, 'person:' || o.org || ':' || $1) UNION ` +
			in + `s.target IN ($1, 'person:' || $1, 'person::' || $1, 'person:' || o.org || ':' || $1) ORDER BY 1`
		return store.Column[int64](ctx, tx, q, person)
	})
	if err != nil {
		return fmt.Errorf("find a person's audit records: %w", err)
	}
	for page := range slices.Chunk(seqs, verifyPage) {
		records, err := store.Read(ctx, l.db, func(tx *store.Tx) ([]Record, error) {
			return readRecords(ctx, tx, page)
		})
		if err != nil {
			return fmt.Errorf("read a person's audit records: %w", err)
		}
		for _, r := range records {
			if err := visit(r); err != nil {
				return err
			}
		}
	}
	return nil
}
