package audit

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strconv"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// leaf returns the hash that stands for r in the tree.
func (r Record) leaf(text []byte) tlog.Hash {
	if r.Original != nil {
		return *r.Original
	}
	return tlog.RecordHash(text)
}

// vouchedFor returns the hashes that r vouches for, by the sequence numbers of their records.
func (r Record) vouchedFor() map[int64]string {
	if r.Action != redaction {
		return nil
	}
	listed, _ := r.Detail["records"].(map[string]any)
	hashes := map[int64]string{}
	for key, value := range listed {
		if seq, err := strconv.ParseInt(key, 10, 64); err == nil {
			hashes[seq], _ = value.(string)
		}
	}
	return hashes
}

// unvouched holds the redacted records that no later record has vouched for yet.
type unvouched map[int64]redactedText

type redactedText struct {
	org  auth.OrgID
	hash tlog.Hash
}

func (u unvouched) vouch(r Record) {
	for seq, hash := range r.vouchedFor() {
		if x, ok := u[seq]; ok && x.org == r.Org && x.hash.String() == hash {
			delete(u, seq)
		}
	}
}

func (u unvouched) end() error {
	if len(u) == 0 {
		return nil
	}
	return tampered("record %d was changed, and no later record says that it was redacted", slices.Min(slices.Collect(maps.Keys(u))))
}

// redactions checks the redacted records in a sequence of records.
type redactions struct {
	waiting unvouched
	count   int64
}

// add takes the next record, and returns its leaf.
func (x *redactions) add(r Record, text []byte) tlog.Hash {
	x.waiting.vouch(r)
	if r.Original != nil {
		if x.waiting == nil {
			x.waiting = unvouched{}
		}
		x.waiting[r.Seq] = redactedText{r.Org, tlog.RecordHash(text)}
		x.count++
	}
	return r.leaf(text)
}

// chooses reports whether an export is meant to show r.
func (h exportHead) chooses(r Record) bool {
	return (h.Part == nil || h.Part.match(r)) && (!h.Operation || r.ofOperation())
}

// shows reports whether the export has r: because it is chosen, or vouches for one that is.
func (s *snapshot) shows(r Record) bool { return s.head.chooses(r) || s.vouching[r.Seq] }

// findRedactions notes the records that vouch for redacted ones in the export. If there are any, the
// export gets a format that earlier releases refuse, so that they do not report it as tampered with.
func (s *snapshot) findRedactions(ctx context.Context) error {
	s.vouching = map[int64]bool{}
	return s.log.db.View(scoped(ctx, Scope{Org: s.head.Org, All: s.all}), func(tx *store.Tx) error {
		const q = `SELECT s.seq FROM audit_org o CROSS JOIN audit_search s
			WHERE (o.org = $1 OR $2) AND s.org = o.org AND s.action = $3 AND s.seq < $4`
		return eachFound(ctx, tx, func(r Record) error {
			for seq := range r.vouchedFor() {
				redacted, err := readRecords(ctx, tx, []int64{seq})
				if errors.Is(err, sql.ErrNoRows) {
					continue // pruned
				}
				if err != nil {
					return err
				}
				if s.head.chooses(redacted[0]) {
					s.vouching[r.Seq], s.head.Format = true, redactedExport
					break
				}
			}
			return nil
		}, q, string(s.head.Org), s.all || s.head.whole(), redaction, s.tree.N)
	})
}
