package certificates

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// revocationReasons are the reasons of RFC 5280, section 5.3.1, that there can be
// for the certificate of a device.
var revocationReasons = map[string]int{
	"unspecified": devices.ReasonUnspecified, "key-compromise": 1, "affiliation-changed": 3, "superseded": 4,
	"cessation": devices.ReasonCessation, "privilege-withdrawn": 9,
}

// A Revocation says which certificates of an organisation's devices to revoke, and
// why: those for which all holds that Scope says.
type Revocation struct {
	ca.Scope
	Reason string
}

// A Hit is what a revocation is about, or was.
type Hit struct {
	Certificates int64
	Devices      int64
}

// ReasonOf returns the number of a reason.
func ReasonOf(name string) (int, error) {
	reason, ok := revocationReasons[name]
	if !ok {
		return 0, errs.E(errs.Invalid, "reason must be one of %s", strings.Join(slices.Sorted(maps.Keys(revocationReasons)), ", "))
	}
	return reason, nil
}

// check checks v, and writes what names an authority or a certificate in the one way.
func (v *Revocation) check() (reason int, err error) {
	var bad iam.Mistakes
	reason, err = ReasonOf(v.Reason)
	bad.Add(err)
	if v.Type != "" {
		bad.Add(auth.CheckName("device type", v.Type))
	}
	if v.Device != "" {
		bad.Add(auth.CheckName("device id", v.Device))
		if v.Type == "" {
			bad.Add(errs.E(errs.Invalid, "device is named together with its type"))
		}
	}
	if v.Serial != "" {
		v.Serial = strings.ToLower(strings.ReplaceAll(v.Serial, ":", ""))
		if b, err := hex.DecodeString(v.Serial); err != nil || len(b) != 16 {
			bad.Add(errs.E(errs.Invalid, "serial must be 32 hexadecimal digits"))
		}
	}
	if v.Authority != "" {
		v.Authority = strings.ToLower(strings.ReplaceAll(v.Authority, ":", ""))
		if b, err := hex.DecodeString(v.Authority); err != nil || len(b) == 0 || len(b) > 64 {
			bad.Add(errs.E(errs.Invalid, "authority must be an authority key identifier, in hexadecimal digits"))
		}
	}
	return reason, bad.Err()
}

// mayRevoke checks that a may revoke what v says, and returns whose grants it
// touches. Rights that are limited to resource groups reach single devices.
func (r *Service) mayRevoke(ctx context.Context, a iam.Actor, v Revocation) (context.Context, []auth.Principal, error) {
	if v.Device != "" {
		d, err := r.access.Device(ctx, a, rbac.DeviceCredential, v.Org, v.Type, v.Device)
		return iam.ForOrg(ctx, v.Org), d.Affected(), err
	}
	ctx, _, err := r.access.Permit(ctx, a, v.Org, rbac.DeviceCredential, rbac.WholeOrg)
	return ctx, []auth.Principal{{Org: v.Org}}, err
}

// PreviewRevocation returns what a revocation would hit, and does nothing.
func (r *Service) PreviewRevocation(ctx context.Context, a iam.Actor, v Revocation) (Hit, error) {
	ctx, _, err := r.mayRevoke(ctx, a, v)
	if err != nil {
		return Hit{}, err
	}
	if _, err := v.check(); err != nil {
		return Hit{}, err
	}
	var hit Hit
	hit.Certificates, hit.Devices, err = r.core.Issuer.Count(ctx, v.Scope)
	return hit, iam.Outage.Wrap(err)
}

// Fallen ends connections with certificates that were revoked because their authority
// was.
func (r *Service) Fallen(ctx context.Context, orgs []ca.OrgFall) error {
	var all []auth.Principal
	for _, o := range orgs {
		all = append(all, auth.Principal{Org: o.Org})
	}
	r.core.Announce(iam.Effect{Renew: all})
	const q = `DELETE FROM device_certificate WHERE org = $1 AND serial IN (` + ca.RevokedSerials + `)`
	for _, p := range all {
		err := r.core.DB.Update(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
			tx.Raise(store.Urgent)
			return store.Exec(ctx, tx, q, p.Org)
		})
		if err != nil {
			return iam.Outage.Wrap(errs.While("delete revoked certificates", err))
		}
	}
	return nil
}

// Revoke revokes certificates. They are refused from now on, and connections made
// with them end.
func (r *Service) Revoke(ctx context.Context, a iam.Actor, v Revocation) (Hit, error) {
	ctx, affected, err := r.mayRevoke(ctx, a, v)
	if err != nil {
		return Hit{}, err
	}
	reason, err := v.check()
	if err != nil {
		return Hit{}, err
	}
	var hit Hit
	if _, hit.Devices, err = r.core.Issuer.Count(ctx, v.Scope); err != nil {
		return Hit{}, iam.Outage.Wrap(err)
	}
	// The authority comes before our own rows: if we stop between the two, a
	// certificate is refused that should be, not let in.
	hit.Certificates, err = r.core.Issuer.RevokeScope(ctx, v.Scope, reason)
	r.core.Announce(iam.Effect{Renew: affected}) // whatever err is
	if err != nil {
		return Hit{}, iam.Outage.Wrap(err)
	}
	return hit, r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: v.Org, Action: "certificate.revoke", Target: v.Scope.String(), Renew: affected,
			Detail: map[string]any{"certificates": hit.Certificates, "devices": hit.Devices, "reason": v.Reason}}
		q, args := `DELETE FROM device_certificate WHERE org = $1`, []any{v.Org}
		for _, p := range [][2]string{{"serial", v.Serial}, {"type", v.Type}, {"device", v.Device}, {"authority", v.Authority}} {
			if p[1] != "" {
				args = append(args, p[1])
				q += fmt.Sprintf(" AND %s = $%d", p[0], len(args))
			}
		}
		_, err := tx.ExecContext(ctx, q, args...)
		return e, errs.While("delete revoked certificates", err)
	})
}
