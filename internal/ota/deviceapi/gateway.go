package deviceapi

import (
	"net/http"
	"net/netip"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

// errGatewayToken does not say which part is wrong, so that it reveals no device names.
var errGatewayToken = errs.E(errs.Unauthenticated,
	"the gateway token is wrong or revoked; send the token of the gateway that the device is attached to, or one from keepmq artifact token create --gateway")

// throughGateway authenticates hawkBit's GatewayToken, which acts for the device that the
// path names. It is a download token that was made for this, or the token of a gateway.
func (s server) throughGateway(r *http.Request, org auth.OrgID, token secret.String, from netip.AddrPort) (caller, error) {
	name := r.PathValue("device")
	if name == "" {
		return caller{}, errs.E(errs.Unauthenticated, "a gateway token works only below /hawkbit, where the path names the device")
	}
	c, err := s.withSharedToken(r, org, name, token, from.Addr().Unmap())
	if errs.CodeOf(err) == errs.Unauthenticated {
		c, err = s.withGatewaysToken(r, org, name, token, from)
	}
	if errs.CodeOf(err) == errs.Unauthenticated {
		return caller{}, errGatewayToken
	}
	return c, err
}

// withSharedToken accepts a download token for the devices of its group and type.
func (s server) withSharedToken(r *http.Request, org auth.OrgID, name string, token secret.String, from netip.Addr) (caller, error) {
	ctx := r.Context()
	t, err := s.Artifacts.GatewayToken(ctx, org, token, from)
	if err != nil {
		return caller{}, err
	}
	device, err := s.Rollouts.Identify(ctx, org, name)
	if errs.CodeOf(err) == errs.Unauthenticated {
		return caller{}, artifact.ErrNotCovered
	}
	if err != nil {
		return caller{}, err
	}
	valid := func() error {
		if _, err := s.Artifacts.GatewayToken(ctx, org, token, from); err != nil {
			return err
		}
		return s.Artifacts.ActsFor(ctx, t, device, from)
	}
	return caller{org: org, device: device, itself: true, valid: valid}, s.Artifacts.ActsFor(ctx, t, device, from)
}

// withGatewaysToken accepts a gateway's MQTT credentials for itself and its attached devices.
func (s server) withGatewaysToken(r *http.Request, org auth.OrgID, name string, token secret.String, from netip.AddrPort) (caller, error) {
	ctx := r.Context()
	device, err := s.Rollouts.Identify(ctx, org, name)
	if err != nil {
		return caller{}, err
	}
	if device.Kind == auth.Gateway {
		return s.admit(ctx, device, credentials(r, token, from))
	}
	gateway, err := s.Verifier.AttachedTo(ctx, device)
	if err != nil {
		return caller{}, err
	}
	if gateway.ID == "" {
		return caller{}, errGatewayToken
	}
	itself, err := s.admit(ctx, gateway, credentials(r, token, from))
	if err != nil {
		return caller{}, err
	}
	valid := func() error {
		if err := itself.valid(); err != nil {
			return err
		}
		current, err := s.Verifier.AttachedTo(ctx, device)
		if err != nil {
			return err
		}
		if current != gateway {
			return errGatewayToken
		}
		return s.Verifier.AdmitLink(ctx, device, from.Addr().Unmap())
	}
	return caller{org: org, device: device, itself: true, valid: valid}, valid()
}
