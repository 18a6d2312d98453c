package records

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CheckEnd checks when a token is to end; zero: never.
func CheckEnd(end, now time.Time) error {
	if !end.IsZero() && !end.After(now) {
		return errs.E(errs.Invalid, "expires must be in the future; to end a token now, rotate it or disable its holder")
	}
	return nil
}

// TokenRow says where the token of somebody is stored. args are $1 to $3 of where.
func TokenRow(p auth.Principal) (table, where string, args []any) {
	switch p.Kind {
	case auth.Application:
		return "application", "org = $1 AND key = $2 AND $3 = ''", []any{p.Org, p.ID, ""}
	case auth.User:
		return "mqtt_user", "org = $1 AND name = $2 AND $3 = ''", []any{p.Org, p.ID, ""}
	}
	typ, id := p.TypeAndID()
	return "device", "org = $1 AND type = $2 AND id = $3", []any{p.Org, typ, id}
}

// Ending writes when something ends.
func Ending(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return t.UTC().Format(time.RFC3339)
}

// DropUses forgets when the tokens of somebody who is deleted were used.
func DropUses(ctx context.Context, tx *store.Tx, p auth.Principal) error {
	table, where, args := TokenRow(p)
	uid, err := store.Value[string](ctx, tx, `SELECT uid FROM `+table+` WHERE `+where, args...)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if err == nil {
		_, err = tx.ExecContext(ctx, `DELETE FROM credential_use WHERE org = $1 AND uid = $2`, p.Org, uid)
	}
	return errs.While("delete uses of token", err)
}
