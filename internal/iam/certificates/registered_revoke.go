package certificates

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A registered certificate that was used is also recorded as an Outside, and is revoked as one. For an unused
// certificate, only the fingerprint may be known. So every registered certificate is also revoked by its
// fingerprint: the revocation has no serial number, and has the fingerprint in place of the key.

// recordOfRegistered selects the record of the registered certificate g.
const recordOfRegistered = `SELECT 1 FROM outside_certificate c WHERE c.org = g.org AND c.serial = g.serial AND c.key_hash = g.key_hash
	AND c.type = g.type AND c.device = g.device`

// registeredScope selects the registered certificates that v covers and that are not yet revoked, as g.
func (v Revocation) registeredScope() (from string, args []any) {
	var q iam.Statement
	q.And("g.org = %s", v.Org)
	q.And("NOT " + records.RegistrationRevoked)
	if v.User != "" {
		q.And("FALSE")
	}
	if v.Authority != "" {
		q.And("EXISTS ("+recordOfRegistered+" AND c.authority = %s)", v.Authority)
	}
	for _, p := range [][2]string{{"serial", v.Serial}, {"key_hash", v.exactKey()}, {"type", v.Type}, {"device", v.Device}, {"fingerprint", v.Fingerprint}} {
		if p[1] != "" {
			q.And("g."+p[0]+" = %s", p[1])
		}
	}
	return ` FROM registered_certificate g WHERE ` + strings.Join(q.Where, " AND "), q.Args
}

// countUnused counts the certificates that v would revoke among the registered ones that have no record.
func countUnused(ctx context.Context, tx *store.Tx, v Revocation) (Hit, error) {
	var hit Hit
	from, args := v.registeredScope()
	q := `SELECT COUNT(*), COUNT(DISTINCT g.type || ':' || g.device)` + from + ` AND NOT EXISTS (` + recordOfRegistered + `)`
	err := tx.QueryRowContext(ctx, q, args...).Scan(&hit.Certificates, &hit.Devices)
	return hit, errs.While("count registered certificates", err)
}

// revokeFingerprints revokes the fingerprints that v covers.
func revokeFingerprints(ctx context.Context, tx *store.Tx, v Revocation, now time.Time) error {
	if v.Fingerprint != "" { // it need not be registered
		return store.Exec(ctx, tx, insertRevocation+`VALUES ($1, '', $2, $3, $4)`, v.Org, v.Fingerprint, v.Reason, now.UnixMicro())
	}
	from, args := v.registeredScope()
	values := fmt.Sprintf(`SELECT g.org, '', g.fingerprint, CAST($%d AS TEXT), CAST($%d AS BIGINT)`, len(args)+1, len(args)+2)
	return store.Exec(ctx, tx, insertRevocation+values+from, append(args, v.Reason, now.UnixMicro())...)
}
