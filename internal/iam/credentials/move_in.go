package credentials

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/password"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ImportSecrets gives holders the tokens that they had on another server, in one transaction.
//
// It only replaces the token with which a holder was created. So repeating it does no harm, and it never
// undoes a rotation or a revocation on this server. Holders that do not exist are skipped.
func (r *Service) ImportSecrets(ctx context.Context, a iam.Actor, org auth.OrgID, all []Moved) error {
	ctx, err := r.permitMove(ctx, a, org)
	if err != nil {
		return err
	}
	holders, rows := make([]auth.Principal, len(all)), make([]secretRow, len(all))
	for i, m := range all {
		holders[i], err = parseHolder(org, m.Holder)
		if err != nil {
			return err
		}
		rows[i], err = r.importRow(holders[i], m)
		if err != nil {
			return err
		}
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "org.import-secrets", Target: string(org)}
		for i, holder := range holders {
			stored, err := rows[i].store(ctx, tx, holder)
			if err != nil {
				return e, fmt.Errorf("store the token of %s: %w", holder, err)
			}
			if stored {
				e.Affected = append(e.Affected, holder)
			}
		}
		e.Detail = map[string]any{"stored": len(e.Affected), "skipped": len(all) - len(e.Affected)}
		return e, nil
	})
}

func parseHolder(org auth.OrgID, who string) (auth.Principal, error) {
	holder, err := records.ParseWho(who)
	if err != nil || !slices.Contains([]auth.Kind{auth.Device, auth.Gateway, auth.Application, auth.User}, holder.Kind) {
		return holder, errs.E(errs.Invalid, "holder must be device:TYPE:ID, gateway:TYPE:ID, application:KEY or user:NAME")
	}
	holder.Org = org
	return holder, nil
}

func (r *Service) importRow(holder auth.Principal, m Moved) (row secretRow, err error) {
	row = secretRow{made: m.Made, until: m.Until}
	if m.Token == nil {
		if holder.Kind != auth.User || password.Check(string(m.Imported)) != nil {
			return row, errs.E(errs.Invalid, "the secret of %q is of an unknown kind; upgrade this server", iam.Clip(holder.ID))
		}
		row.hash = tokens.HashToken(r.core.Ring, holder, tokens.NewToken()) // which nobody knows
		row.imported, err = r.core.Ring.Seal(tokens.ImportedPurpose+holder.String(), m.Imported)
		return row, err
	}
	row.hash, row.scram, err = r.tokens.Import(holder, m.Token)
	if err != nil || m.Previous == nil {
		return row, err
	}
	row.oldUntil = m.PreviousUntil
	row.oldHash, row.oldScram, err = r.tokens.Import(holder, m.Previous)
	return row, err
}

// store reports whether it has stored the row's tokens for the holder. They expire no later than the token that they replace.
func (s secretRow) store(ctx context.Context, tx *store.Tx, holder auth.Principal) (bool, error) {
	table, where, args := records.TokenRow(holder)
	ends, err := store.Column[int64](ctx, tx, `SELECT token_until FROM `+table+` WHERE `+where+` AND token_version = 1`, args...)
	if err != nil || len(ends) == 0 {
		return false, err
	}
	if end := ends[0]; end != 0 {
		s.until = min(cmp.Or(s.until, end), end)
		s.oldUntil = min(s.oldUntil, end)
	}
	// Version 2 is for the previous token, so that no client that was admitted with version 1 remains.
	set := `token_version = 3, token_hash = $4, scram = $5, token_at = $6, token_until = $7, old_hash = $8, old_scram = $9, old_until = $10`
	args = append(args, s.hash, iam.OrNull(s.scram), s.made, s.until, iam.OrNull(s.oldHash), iam.OrNull(s.oldScram), s.oldUntil)
	if holder.Kind == auth.User {
		set += `, imported = $11`
		args = append(args, iam.OrNull(s.imported))
	}
	_, err = tx.ExecContext(ctx, `UPDATE `+table+` SET `+set+` WHERE `+where, args...)
	return err == nil, err
}

// ImportExpiry makes a token expire no later than the token on another server, which may be in the past. It also
// copies that token's creation time, because a rotation gives the next token the same lifetime.
func (r *Service) ImportExpiry(ctx context.Context, a iam.Actor, org auth.OrgID, who string, made, end time.Time) error {
	ctx, err := r.permitMove(ctx, a, org)
	if err != nil {
		return err
	}
	holder, err := parseHolder(org, who)
	if err != nil {
		return err
	}
	if end.Unix() <= 0 || end.Before(made) {
		return errs.E(errs.Invalid, "expires must be after 1970, and not before made")
	}
	return ChangeToken(ctx, r, a, holder, "expiry", true, func(tx *store.Tx, owner auth.Principal, e *iam.Effect) error {
		e.Detail = map[string]any{"expires": records.Ending(end)}
		table, where, args := records.TokenRow(owner)
		q := `UPDATE ` + table + ` SET token_at = $4, token_until = $5 WHERE ` + where + ` AND (token_until = 0 OR token_until > $5)`
		_, err := tx.ExecContext(ctx, q, append(args, made.UnixMicro(), end.UnixMicro())...)
		return errs.While("update token", err)
	})
}
