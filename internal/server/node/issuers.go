package node

import (
	"context"
	"crypto/x509"
	"errors"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// maxKeyDocument bounds a provider's key set and its OpenID configuration.
const maxKeyDocument = 512 << 10

// fetchKeys has the registry fetch the keys of token issuers. They are identity providers,
// so they may be where the providers that people sign in through may be.
func (n *Node) fetchKeys(c *registry.Config) error {
	guard, err := guardOf("sign_in.provider_allow", n.config.SignIn.ProviderAllow)
	if err != nil {
		return err
	}
	serverRoots, err := authorities("sign_in.provider_ca", n.config.SignIn.ProviderCA)
	if err != nil {
		return err
	}
	c.FetchKeys = func(ctx context.Context, url string, roots *x509.CertPool) ([]byte, error) {
		if roots == nil {
			roots = serverRoots
		}
		document, err := safehttp.New(webhook.HTTP(guard, roots)).GetHTTPS(ctx, url, maxKeyDocument)
		switch {
		case errs.CodeOf(errors.Unwrap(err)) == errs.Denied:
			return nil, errs.Wrap(errs.Denied, err, errs.Message(err)+"; the server's operator can allow it with sign_in.provider_allow")
		case errors.As(err, new(x509.UnknownAuthorityError)):
			return nil, errs.Wrap(errs.Unavailable, err, "its certificate is from an unknown authority; give that authority as the issuer's CA")
		case errors.As(err, new(x509.HostnameError)), errors.As(err, new(x509.CertificateInvalidError)):
			return nil, errs.Wrap(errs.Unavailable, err, "its certificate has expired, or is not valid for this host")
		}
		return document, err
	}
	c.KeysMissing = func(org auth.OrgID, issuer string) {
		n.services.Alerts.Note(alert.Fact{Kind: alert.KeysMissing, Org: org, Who: "issuer:" + issuer})
	}
	return nil
}
