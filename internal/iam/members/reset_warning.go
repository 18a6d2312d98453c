package members

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// warnOfGain warns whoever gives m new rights, if an administrator with fewer rights may have taken m's account over.
func warnOfGain(ctx context.Context, tx *store.Tx, m records.Member, given rbac.Rights) error {
	at, err := records.ReadOrgReset(ctx, tx, m.Person)
	if err != nil || at.IsZero() {
		return err
	}
	had, err := records.MemberParts(ctx, tx, m)
	if err != nil || access.RightsIn(had).Covers(given) {
		return err
	}
	iam.Warn(ctx, tx, "a reset link set the password of %s on %s, and its issuer could have used it; "+
		"if you doubt who has the account, issue a new link with keepmq member reset", m.Name, at.UTC().Format(time.DateOnly))
	return nil
}
