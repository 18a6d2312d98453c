package ca

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Scope says which certificates of an organisation's clients are meant: those
// for which all holds that is given. With nothing but Org, it is all of them.
type Scope struct {
	Org       auth.OrgID
	Serial    string // 32 hexadecimal digits
	Type      string // a device type
	Device    string // a device of that type
	Authority string // who issued it: its key identifier, in hexadecimal digits
}

// String writes a scope for the audit record.
func (s Scope) String() string {
	var all []string
	for _, p := range [][2]string{{"serial ", s.Serial}, {"type ", s.Type}, {"device ", s.Device}, {"authority ", s.Authority}} {
		if p[1] != "" {
			all = append(all, p[0]+p[1])
		}
	}
	if len(all) == 0 {
		return "all"
	}
	return strings.Join(all, ", ")
}

// where returns the condition of a scope in the ledger, and what is in it. What
// is revoked or over is not meant.
func (c *CA) where(ctx context.Context, s Scope) (string, []any, error) {
	if s.Org == "" || s.Device != "" && s.Type == "" {
		return "", nil, errs.E(errs.Invalid, "a scope needs an organisation, and a device needs its type")
	}
	q := `profile = 'device' AND revoked_at IS NULL AND org = $1 AND not_after > $2`
	args := []any{string(s.Org), c.clock().UnixMicro()}
	and := func(condition string, arg any) {
		args = append(args, arg)
		q += fmt.Sprintf(" AND "+condition, len(args))
	}
	if s.Serial != "" {
		and("serial = $%d", s.Serial)
	}
	switch {
	case s.Device != "":
		and("kind IN (1, 2) AND name = $%d", s.Type+":"+s.Device) // the index has the kind before the name
	case s.Type != "":
		and(fmt.Sprintf("substr(name, 1, %d) = $%%d", len(s.Type)+1), s.Type+":")
	}
	if s.Authority != "" {
		serial, err := c.authorityFor(ctx, s)
		if err != nil {
			return "", nil, err
		}
		and("issuer = $%d", serial)
	}
	return q, args, nil
}

// authorityFor returns the serial number of the authority that a scope names. That of
// another organisation is not there.
func (c *CA) authorityFor(ctx context.Context, s Scope) (string, error) {
	missing := errs.E(errs.NotFound, "there is no authority with this key identifier")
	id, err := hex.DecodeString(s.Authority)
	if err != nil {
		return "", missing
	}
	a, err := c.anchorOf(ctx, id)
	switch {
	case errs.CodeOf(err) == errs.Unauthenticated, err == nil && a.org != "" && a.org != s.Org:
		return "", missing
	case err != nil:
		return "", err
	}
	return hexSerial(a.cert.SerialNumber), nil
}

// Count returns how many certificates a scope has that are good, and of how many
// clients.
func (c *CA) Count(ctx context.Context, s Scope) (certificates, clients int64, err error) {
	q, args, err := c.where(ctx, s)
	if err != nil {
		return 0, 0, err
	}
	err = store.Row(store.ForOrg(ctx, string(s.Org)), c.db,
		`SELECT COUNT(*), COUNT(DISTINCT name) FROM ca_certificate WHERE state = 'issued' AND `+q, args...).Scan(&certificates, &clients)
	return certificates, clients, errs.While("count certificates", err)
}

// RevokeScope revokes all that a scope has, at once or not at all, and returns how
// many they were. What is being signed meanwhile is not completed. If that is all of an
// authority of the organisation, that one is revoked too; the next is made when it is
// needed.
func (c *CA) RevokeScope(ctx context.Context, s Scope, reason int) (int64, error) {
	if err := checkReason(reason); err != nil {
		return 0, err
	}
	q, args, err := c.where(ctx, s)
	if err != nil {
		return 0, err
	}
	var n int64
	now := c.clock().UnixMicro()
	err = c.db.Update(store.ForOrg(ctx, string(s.Org)), func(tx *store.Tx) error {
		set := fmt.Sprintf(`UPDATE ca_certificate SET revoked_at = $%d, reason = $%d WHERE `, len(args)+1, len(args)+2)
		n, err = store.Affected(ctx, tx, set+q, append(args[:len(args):len(args)], now, reason)...)
		if err != nil {
			return err
		}
		var expired int64
		if s.Device != "" || s.Serial != "" {
			// Its expired certificates go too, uncounted. For a whole fleet they would be too many for one second.
			anyEnd := slices.Concat(args, []any{now, reason})
			anyEnd[1] = int64(0)
			expired, err = store.Affected(ctx, tx, set+q, anyEnd...)
			if err != nil {
				return err
			}
		}
		if s == (Scope{Org: s.Org, Authority: s.Authority}) && s.Authority != "" {
			// All that an authority has signed: nobody trusts it any more, and it signs nothing.
			const also = `UPDATE ca_certificate SET revoked_at = $1, reason = $2 WHERE revoked_at IS NULL AND profile = 'organisation' AND org = $3
				AND serial IN (SELECT serial FROM ca_org_authority WHERE key_id = $4)`
			why := reason
			if reason == 1 {
				why = reasonAuthority
			}
			if _, err := tx.ExecContext(ctx, also, now, why, string(s.Org), s.Authority); err != nil {
				return fmt.Errorf("revoke the authority itself: %w", err)
			}
		} else if n+expired == 0 {
			return nil
		}
		if c.from != nil {
			const tell = `INSERT INTO ca_untold (serial, reason) SELECT serial, reason FROM ca_certificate
				WHERE org = $1 AND revoked_at = $2 ON CONFLICT (serial) DO NOTHING`
			if _, err := tx.ExecContext(ctx, tell, string(s.Org), now); err != nil {
				return fmt.Errorf("note that the authority must know: %w", err)
			}
		}
		return audit.Append(ctx, tx, audit.Event{Org: s.Org, Actor: self(), Action: "certificate.revoke", Target: s.String(),
			Detail: map[string]any{"certificates": n, "reason": reason}})
	})
	c.public.changes.Add(1) // whatever err is: the commit may have happened
	if s.Authority != "" {
		c.known.clear()
	}
	return n, errs.While("revoke certificates", err)
}
