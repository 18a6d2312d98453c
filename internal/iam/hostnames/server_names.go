package hostnames

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const maxServerNames = 50 // of an organisation

func noServerName(name string) error {
	return errs.E(errs.NotFound, "name %q not found", iam.Clip(name))
}

// GiveServerName gives an organisation a host name of its own: its clients may ask
// for it, others may not, and the organisation may have a certificate for it. Only
// an administrator knows whose a name is.
func (r *Service) GiveServerName(ctx context.Context, a iam.Actor, org auth.OrgID, name string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	if err := checkServerName(name); err != nil {
		return err
	}
	if r.ownName(name) {
		return errs.E(errs.Invalid, "name: %q is reserved for the installation or for an organisation's id", name)
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "server-name.give", Target: name, Certificates: true, Names: true}
		if _, err := records.ReadOrg(ctx, tx, org); err != nil {
			return e, err
		}
		if err := iam.CheckRoom(ctx, tx, org, "org_server_name", maxServerNames); err != nil {
			return e, err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO org_server_name (name, org, created_at) VALUES ($1, $2, $3)`, name, org, r.core.Now().UnixMicro())
		if store.IsUnique(err) {
			return e, errs.E(errs.Conflict, "name: %q is given already", name)
		}
		return e, errs.While("insert name", err)
	})
}

// TakeServerName takes a host name from an organisation.
func (r *Service) TakeServerName(ctx context.Context, a iam.Actor, org auth.OrgID, name string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		res, err := tx.ExecContext(ctx, `DELETE FROM org_server_name WHERE org = $1 AND name = $2`, org, strings.ToLower(name))
		return iam.Effect{Org: org, Action: "server-name.take", Target: name, Certificates: true, Names: true}, store.Found(res, err, noServerName(name))
	})
}

// checkServerName checks a host name (RFC 1123 §2.1).
func checkServerName(s string) error {
	labels := strings.Split(s, ".")
	bad := len(s) > 253 || len(labels) < 2 || strings.Trim(labels[len(labels)-1], "0123456789") == ""
	for _, l := range labels {
		bad = bad || l == "" || len(l) > 63 || l[0] == '-' || l[len(l)-1] == '-' || strings.Trim(l, "abcdefghijklmnopqrstuvwxyz0123456789-") != ""
	}
	if bad {
		return errs.E(errs.Invalid, "name: %q is not a host name such as mqtt.example.org", iam.Clip(s))
	}
	return nil
}
