package artifact

import (
	"context"
	"net/netip"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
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
	case !safetext.IsLine(t.Group, 200) || !safetext.IsLine(t.DeviceType, 100):
		return errs.E(errs.Invalid, "group must be one line of at most 200 characters, and device type one of at most 100")
	}
	if err := s.May(ctx, a, org, rbac.DeviceManage); err != nil {
		return err
	}
	var hasGroup, hasType bool
	err := s.view(ctx, org, func(tx *store.Tx) (err error) {
		hasGroup, err = records.GroupExists(ctx, tx, org, t.Group)
		if err != nil {
			return err
		}
		if hasGroup {
			if err := devices.CheckGrantsAccess(ctx, tx, org, t.Group); err != nil {
				return err
			}
		}
		hasType, err = records.TypeExists(ctx, tx, org, t.DeviceType)
		return err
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
	var covered bool
	err := s.view(ctx, device.Org, func(tx *store.Tx) (err error) {
		covered, err = records.DeviceMatches(ctx, tx, device, t.DeviceType, t.Group, t.Created)
		return err
	})
	if err != nil {
		return err
	}
	if !covered {
		return ErrNotCovered
	}
	return s.Verifier.AdmitLink(ctx, device, from)
}
