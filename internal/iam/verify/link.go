package verify

import (
	"context"
	"net/netip"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// AdmitLink checks the holder of a download token or link that the caller has
// verified: its organisation must be enabled, and no lock or network rule may shut
// it out. p is a device, or anonymous.
func (r *Service) AdmitLink(ctx context.Context, p auth.Principal, from netip.Addr) error {
	err := r.core.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
		var d records.Device
		o, err := records.ReadOrg(ctx, tx, p.Org)
		if err == nil && p.Kind != auth.Anonymous {
			typ, id := p.TypeAndID()
			d, err = records.ReadDevice(ctx, tx, p.Org, typ, id)
		}
		if o.Disabled || d.Disabled {
			return errs.E(errs.Denied, "the organisation or the device is disabled")
		}
		return err
	})
	if err != nil {
		return err
	}
	gate, err := networks.GateOf(ctx, r.networks, p.Org)
	if err != nil {
		return err
	}
	if err = gate.AllowsFrom(from, r.core.Country); err == nil {
		err = r.access.Unlocked(ctx, access.Lockable{Principal: p, Address: from})
	}
	if err != nil {
		return errs.Wrap(errs.Denied, err, "a lock or a network rule of the organisation forbids this download")
	}
	return nil
}
