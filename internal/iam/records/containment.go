package records

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// EnabledQuery returns SQL that selects whether a credential of a kind is enabled, and no row
// if it does not exist. It takes the organisation and the id; for a device, its type comes
// before the id. It is "" for other kinds.
func EnabledQuery(kind string) string { return enabledQueries[kind] }

var enabledQueries = map[string]string{
	"device":      `SELECT NOT disabled FROM device WHERE org = $1 AND type = $2 AND id = $3`,
	"application": `SELECT NOT disabled FROM application WHERE org = $1 AND key = $2`,
	"user":        `SELECT NOT disabled FROM mqtt_user WHERE org = $1 AND name = $2`,
	"person":      `SELECT NOT disabled FROM person WHERE id = $2 AND ($1 = '' OR EXISTS (SELECT 1 FROM member WHERE org = $1 AND person = $2))`,
}

// OtherProofs reports whether a device has certificates that we issued or registered, and whether something
// else may let it in. With the zero name, it asks only about the organisation's issuers.
func OtherProofs(ctx context.Context, tx *store.Tx, org auth.OrgID, d DeviceName) (certificates, outside bool, err error) {
	const q = `SELECT EXISTS (SELECT 1 FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3)
			OR EXISTS (SELECT 1 FROM registered_certificate g WHERE org = $1 AND type = $2 AND device = $3 AND NOT ` + RegistrationRevoked + `),
		EXISTS (SELECT 1 FROM issuer WHERE org = $1) OR EXISTS (SELECT 1 FROM client_certificate WHERE org = $1 AND type = $2 AND device = $3)`
	err = tx.QueryRowContext(ctx, q, org, d.Type, d.ID).Scan(&certificates, &outside)
	return certificates, outside, err
}

// LockedFor reports whether there is a lock with this reason on a target, under either of its names.
func LockedFor(ctx context.Context, tx *store.Tx, org auth.OrgID, reason, target, alias string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM lockout WHERE org = $1 AND target IN ($2, $3) AND reason = $4`, org, target, alias, reason)
}

// DropWithdrawnTokens deletes the tokens that an incident revoked, so that they cannot be restored.
func DropWithdrawnTokens(ctx context.Context, tx *store.Tx, org auth.OrgID, incident string) error {
	return store.Exec(ctx, tx, `DELETE FROM withdrawn_token WHERE org = $1 AND incident = $2`, org, incident)
}

// EndEnrolments invalidates all enrolment tokens issued so far, so that none of them gets a device a certificate.
func EndEnrolments(ctx context.Context, tx *store.Tx, org auth.OrgID, d DeviceName) error {
	for _, q := range []string{
		`DELETE FROM enrolment WHERE org = $1 AND type = $2 AND device = $3`,
		// A batch token would certify the key that enrolled with it again.
		`UPDATE enrolment_batch_device SET key_hash = substr(key_hash, 1, 1) WHERE org = $1 AND type = $2 AND device = $3
			AND batch IN (SELECT id FROM enrolment_batch WHERE org = $1)`,
	} {
		if err := store.Exec(ctx, tx, q, org, d.Type, d.ID); err != nil {
			return fmt.Errorf("revoke enrolments: %w", err)
		}
	}
	return nil
}
