package presence

import (
	"context"
	"database/sql"
	"net/netip"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Cut is what network rules would do to who is connected now.
type Cut struct {
	Connected int64 // devices, gateways and applications
	Refused   int64 // of them: from where they would not be let in
}

// CutOff returns whom network rules would disconnect, if they were set: a look before the
// change.
func (s *Service) CutOff(ctx context.Context, a iam.Actor, org auth.OrgID, n networks.Network) (c Cut, err error) {
	ctx, _, err = s.DeviceRegistry.Reach(ctx, a, org, rbac.NetworkRead, rbac.WholeOrg)
	if err != nil {
		return Cut{}, err
	}
	admits, err := s.Networks.Admits(n)
	if err != nil {
		return Cut{}, err
	}
	return c, outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		c = Cut{}
		const q = `SELECT address, COUNT(*) FROM client_state WHERE org = $1 AND connected GROUP BY address`
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var address string
			var clients int64
			if err := rows.Scan(&address, &clients); err != nil {
				return err
			}
			c.Connected += clients
			if !admits(addressOf(address)) { // what cannot be read is nowhere
				c.Refused += clients
			}
			return nil
		}, q, org)
		return errs.While("list addresses", err)
	}))
}

// addressOf reads an address that may have a port.
func addressOf(s string) netip.Addr {
	if ap, err := netip.ParseAddrPort(s); err == nil {
		return ap.Addr()
	}
	a, _ := netip.ParseAddr(s)
	return a
}
