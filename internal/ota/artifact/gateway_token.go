package artifact

import (
	"context"
	"net/netip"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ErrNotCovered is the one answer for a device that does not exist and for one outside
// a gateway token's group or type, so that the token reveals no other names.
var ErrNotCovered = errs.E(errs.Denied, "the gateway token covers no device of this name, or several; register the device, check the token's group and type, or use TYPE:ID")

// checkGateway checks the terms that only a gateway token has. Such a token reports
// results to rollouts, so its maker must be allowed to control them.
func (s *Service) checkGateway(ctx context.Context, a iam.Actor, org auth.OrgID, t TokenTerms) error {
	switch {
	case !t.Gateway && (t.Group != "" || t.DeviceType != ""):
		return errs.E(errs.Invalid, "only a gateway token has a group or a device type")
	case !t.Gateway:
		return nil
	case t.Names != "" || t.MaxDownloads != 0:
		return errs.E(errs.Invalid, "a gateway token gets what rollouts offer, so it takes no names and no number of downloads")
	case !safetext.IsLine(t.Group, 100) || !safetext.IsLine(t.DeviceType, 100):
		return errs.E(errs.Invalid, "group and device type must be one line of at most 100 characters")
	}
	if err := s.May(ctx, a, org, rbac.DeviceManage); err != nil {
		return err
	}
	const q = `SELECT EXISTS (SELECT 1 FROM resource_group WHERE org = $1 AND id = $2), EXISTS (SELECT 1 FROM device_type WHERE org = $1 AND id = $3)`
	var hasGroup, hasType bool
	err := s.view(ctx, org, func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, q, org, t.Group, t.DeviceType).Scan(&hasGroup, &hasType)
	})
	switch {
	case err != nil:
		return err
	case t.Group != "" && !hasGroup:
		return errs.E(errs.Invalid, "group %q not found; keepmq group list shows the groups", t.Group)
	case t.DeviceType != "" && !hasType:
		return errs.E(errs.Invalid, "device type %q not found", t.DeviceType)
	}
	return nil
}

// GatewayToken returns a gateway token that is valid now.
func (s *Service) GatewayToken(ctx context.Context, org auth.OrgID, token secret.String, from netip.Addr) (DownloadToken, error) {
	t, err := s.validToken(ctx, org, token, from)
	if err == nil && !t.Gateway {
		return t, errs.E(errs.Denied, "this is a plain download token; create one with keepmq artifact token create --gateway")
	}
	return t, err
}

// ActsFor checks that a gateway token covers a device, and that nothing shuts the device out.
func (s *Service) ActsFor(ctx context.Context, t DownloadToken, device auth.Principal, from netip.Addr) error {
	// A group that was deleted and made again under the same ID is another group.
	const q = `SELECT EXISTS (SELECT 1 FROM device d WHERE org = $1 AND type = $2 AND id = $3 AND $4 IN ('', type) AND ($5 = '' OR EXISTS (
		SELECT 1 FROM resource_group_device m JOIN resource_group g ON g.org = m.org AND g.id = m.group_id
		WHERE m.org = $1 AND m.group_id = $5 AND m.type = d.type AND m.device = d.id AND g.created_at <= $6)))`
	typ, id := device.TypeAndID()
	var covered bool
	err := s.view(ctx, device.Org, func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, q, device.Org, typ, id, t.DeviceType, t.Group, t.Created.UnixMicro()).Scan(&covered)
	})
	if err != nil {
		return err
	}
	if !covered {
		return ErrNotCovered
	}
	return s.Registry.Verifier.AdmitLink(ctx, device, from)
}
