package deviceapi

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// A caller is a device or the holder of a download token.
type caller struct {
	org    auth.OrgID
	device auth.Principal
	itself bool // the device or its gateway showed credentials, and not a link
	token  artifact.DownloadToken
	valid  func() error // checks the credentials again
}

func (s server) authenticate(r *http.Request) (c caller, err error) {
	if c.org, err = auth.ParseOrgID(strings.ToLower(r.PathValue("org"))); err != nil {
		return c, err
	}
	ctx, org := r.Context(), c.org
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // network rules refuse an unknown address
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	device := r.PathValue("device")
	if user, password, ok := r.BasicAuth(); ok {
		// Basic authentication splits TYPE:ID:TOKEN at its first colon.
		token = password
		if strings.Contains(password, ":") {
			id, rest, err := s.Rollouts.SplitLogin(ctx, org, user, password)
			if err != nil {
				return c, err
			}
			device, token = cmp.Or(device, user+":"+id), rest
		}
	}
	grant := r.URL.Query().Get(strings.Trim(mgmt.GrantQuery, "?="))
	token = strings.TrimSpace(cmp.Or(token, r.URL.Query().Get("token")))
	switch {
	case strings.EqualFold(scheme, "GatewayToken"):
		return s.throughGateway(r, org, secret.New(token), from)
	case grant != "":
		c.valid = func() (err error) {
			if c.device, err = s.Rollouts.Granted(ctx, org, grant); err != nil {
				return err
			}
			return s.Verifier.AdmitLink(ctx, c.device, from.Addr().Unmap())
		}
	case device == "" && token != "":
		c.valid = func() (err error) {
			c.token, err = s.Artifacts.Authenticate(ctx, org, secret.New(token), from.Addr().Unmap())
			return err
		}
	default:
		return s.verify(ctx, org, device, credentials(r, secret.New(token), from))
	}
	err = c.valid()
	return c, err
}

// credentials returns a request's credentials in the form that the broker checks.
func credentials(r *http.Request, token secret.String, from netip.AddrPort) auth.Credentials {
	hasToken := token.Reveal() != ""
	shown := auth.Credentials{HasUsername: hasToken, Username: "use-token-auth", HasPassword: hasToken, Password: token, Remote: from}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		shown.Certificate, shown.Intermediates = r.TLS.PeerCertificates[0], r.TLS.PeerCertificates[1:]
	}
	return shown
}

// verify authenticates the device that name or the certificate names.
func (s server) verify(ctx context.Context, org auth.OrgID, name string, shown auth.Credentials) (caller, error) {
	if owner, ok := s.certificateOwner(ctx, shown, org); ok && (name == "" || answersTo(owner, name)) {
		return s.admit(ctx, owner, shown)
	}
	if name == "" {
		return caller{}, errs.E(errs.Unauthenticated, "send a download token as Bearer or ?token=, a device's TYPE:ID and token as Basic, or a certificate that names a device")
	}
	var c caller
	p, err := s.Rollouts.Identify(ctx, org, name)
	if err == nil {
		c, err = s.admit(ctx, p, shown)
	}
	if errs.CodeOf(err) == errs.Unauthenticated && !strings.Contains(name, ":") {
		// One answer for all reasons, so that nobody learns which devices exist.
		err = errs.E(errs.Unauthenticated, "the credentials are wrong, or no device has this ID or TYPE-ID, or several have; TYPE:ID names exactly one")
	}
	return c, err
}

// certificateOwner returns the device of org that a certificate claims to be. The
// certificate is KeepMQ's or of the organisation's own authority; admit checks it.
func (s server) certificateOwner(ctx context.Context, shown auth.Credentials, org auth.OrgID) (auth.Principal, bool) {
	if shown.Certificate == nil {
		return auth.Principal{}, false
	}
	if named, ok := s.Verifier.CertifiedDevice(ctx, org, shown.Certificate, shown.Intermediates); ok {
		return named, named.Org == org
	}
	owner, err := ca.PrincipalOf(shown.Certificate)
	if err != nil {
		owner, err = ca.OutsidePrincipal(shown.Certificate, org)
	}
	owner.Org = org
	return owner, err == nil
}

// answersTo reports whether name is one that [rollout.Service.Identify] accepts for a device.
func answersTo(device auth.Principal, name string) bool {
	typ, id := device.TypeAndID()
	return name == device.ID || name == typ+"-"+id || name == id
}

// admit authenticates a device or a gateway as the broker would.
func (s server) admit(ctx context.Context, p auth.Principal, shown auth.Credentials) (caller, error) {
	shown.ClientID = p.Kind.String()[:1] + ":" + string(p.Org) + ":" + p.ID
	grant, err := s.Verifier.Verify(ctx, shown)
	if err != nil {
		return caller{}, err
	}
	if grant.Principal() != p {
		return caller{}, errs.E(errs.Unauthenticated, "the certificate belongs to another client")
	}
	return caller{org: p.Org, device: grant.Principal(), itself: true, valid: func() error {
		_, err := s.Verifier.Renew(ctx, grant.Ref())
		return err
	}}, nil
}
