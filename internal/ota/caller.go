package ota

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"

	"github.com/keepmq/keepmq/internal/artifact"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/ca"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/manage"
	"github.com/keepmq/keepmq/internal/secret"
)

// A caller is a device or the holder of a download token.
type caller struct {
	org    auth.OrgID
	device auth.Principal
	itself bool // the device showed its own credentials, and not a link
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
		id, rest, isDevice := strings.Cut(password, ":")
		if token = password; isDevice {
			device, token = cmp.Or(device, user+":"+id), rest
		}
	}
	grant := r.URL.Query().Get(strings.Trim(manage.GrantQuery, "?="))
	token = strings.TrimSpace(cmp.Or(token, r.URL.Query().Get("token")))
	switch {
	case strings.EqualFold(scheme, "GatewayToken"):
		return c, errs.E(errs.Unauthenticated, "gateway tokens are not accepted; give each device its own token as the target token")
	case grant != "":
		c.valid = func() (err error) {
			if c.device, err = s.Rollouts.Granted(ctx, org, grant); err != nil {
				return err
			}
			return s.Registry.AdmitLink(ctx, c.device, from.Addr().Unmap())
		}
	case device == "" && token != "":
		c.valid = func() (err error) {
			c.token, err = s.Artifacts.Authenticate(ctx, org, secret.New(token), from.Addr().Unmap())
			return err
		}
	default:
		return s.verify(r, org, device, auth.Credentials{HasUsername: token != "", Username: "use-token-auth", HasPassword: token != "", Password: secret.New(token), Remote: from})
	}
	err = c.valid()
	return c, err
}

// verify authenticates a device as the broker would.
func (s server) verify(r *http.Request, org auth.OrgID, device string, shown auth.Credentials) (caller, error) {
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		shown.Certificate = r.TLS.PeerCertificates[0]
		named, _ := ca.PrincipalOf(shown.Certificate) // Verify refuses what names nobody
		device = cmp.Or(device, named.ID)
	}
	if device == "" {
		return caller{}, errs.E(errs.Unauthenticated, "send a download token as Bearer or ?token=, a device's TYPE:ID and token as Basic, or a device certificate")
	}
	p, err := s.Rollouts.Identify(r.Context(), org, device)
	if err != nil {
		return caller{}, err
	}
	shown.ClientID = p.Kind.String()[:1] + ":" + string(org) + ":" + p.ID
	grant, err := s.Registry.Verify(r.Context(), shown)
	if err != nil {
		return caller{}, err
	}
	return caller{org: org, device: grant.Principal(), itself: true, valid: func() error {
		_, err := s.Registry.Renew(r.Context(), grant.Ref())
		return err
	}}, nil
}
