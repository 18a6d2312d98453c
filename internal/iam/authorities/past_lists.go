package authorities

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An uploaded list belongs to the subject and the key of a CA. So it outlasts the last authority with those, and holds for the next.

// keepList stores the uploaded list of x, which is being deleted, unless a twin still has it.
func keepList(ctx context.Context, tx *store.Tx, x *ClientAuthority) error {
	if x.revoked == "" {
		return nil
	}
	const q = `INSERT INTO client_authority_past (org, subject, key_hash, revoked, list_version)
		SELECT d.org, d.subject, d.key_hash, d.revoked, d.list_version FROM client_authority d WHERE d.org = $1 AND d.id = $2 AND NOT EXISTS
		(SELECT 1 FROM client_authority t WHERE t.org = d.org AND t.subject = d.subject AND t.key_hash = d.key_hash AND t.id <> d.id)`
	return errs.While("keep revocation list", store.Exec(ctx, tx, q, x.Org, x.ID))
}

// takeKeptList moves the list that keepList has stored, if there is one, to the new authority x.
func takeKeptList(ctx context.Context, tx *store.Tx, x *ClientAuthority) error {
	type list struct{ revoked, version string }
	const where = ` FROM client_authority_past WHERE org = $1 AND subject = $2 AND key_hash = $3`
	args := []any{x.Org, textHash(x.Certificate.RawSubject), textHash(x.Certificate.RawSubjectPublicKeyInfo)}
	kept, err := store.Collect(ctx, tx, func(l *list) []any { return []any{&l.revoked, &l.version} }, `SELECT revoked, list_version`+where, args...)
	if err != nil || len(kept) == 0 {
		return errs.While("read kept revocation list", err)
	}
	x.revoked, x.listVersion = kept[0].revoked, ca.ParseListVersion(kept[0].version)
	return errs.While("take kept revocation list", store.Exec(ctx, tx, `DELETE`+where, args...))
}
