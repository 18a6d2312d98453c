package node

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// maxKeyDocument bounds a provider's key set and its OpenID configuration.
const maxKeyDocument = 512 << 10

// fetchKeys lets the registry fetch the keys of token issuers. Issuers are identity providers,
// so they may be at the same addresses as the providers through which people sign in.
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

// connectLoginServices lets the registry call login services, at the addresses that routes may reach.
func (n *Node) connectLoginServices(c *registry.Config) error {
	configured, err := guardOf("routes.allow", n.config.Routes.Allow)
	if err != nil {
		return err
	}
	n.networks = &localnet.List{InFile: configured.Allowed}
	guard := n.networks.Guard()
	c.LoginServices = loginservice.Config{
		HTTP:      func(roots *x509.CertPool) *http.Client { return webhook.HTTP(guard, roots) },
		CheckHost: func(u *url.URL) error { return route.CheckHosts(guard, u) },
		Failed: func(org auth.OrgID, service string) {
			n.services.Alerts.Note(alert.Fact{Kind: alert.LoginServiceFailed, Org: org, Who: "login-service:" + service})
		},
		Queued: (&externalSessions{node: n}).wouldLoseMessages,
	}
	return nil
}

// externalSessions finds the sessions of an unregistered client. The engine lists only those of a whole
// organisation, so the logins of a few seconds share one list.
type externalSessions struct {
	node  *Node
	lists sync.Map // auth.OrgID to a func that returns its clientIDs
}

type clientIDs = map[auth.Principal][]string

// wouldLoseMessages reports whether deleting the sessions of the principal who would lose messages. That is so if messages
// wait in one of them, or if one is collecting messages for another client id that is offline.
func (x *externalSessions) wouldLoseMessages(ctx context.Context, who auth.Principal, client string) (bool, error) {
	all, err := x.list(ctx, who.Org)
	if err != nil {
		return false, err
	}
	for _, id := range append([]string{client}, all[who]...) {
		session, err := x.node.engine.Inspect(ctx, engine.SessionID{Owner: who, Client: id})
		switch {
		case errs.CodeOf(err) == errs.NotFound:
		case err != nil:
			return false, err
		case session.Queue.Messages > 0, id != client && !session.Queue.Connected:
			return true, nil
		}
	}
	return false, nil
}

func (x *externalSessions) list(ctx context.Context, org auth.OrgID) (clientIDs, error) {
	const timeout, sharedFor = 5 * time.Second, 2 * time.Second
	read := sync.OnceValues(func() (clientIDs, error) {
		defer time.AfterFunc(sharedFor, func() { x.lists.Delete(org) })
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		all := clientIDs{}
		err := x.node.engine.EachQueue(ctx, org, func(q engine.Queue) {
			if owner := q.Session.Owner; owner.Kind == auth.External {
				all[owner] = append(all[owner], q.Session.Client)
			}
		})
		return all, err
	})
	shared, _ := x.lists.LoadOrStore(org, read)
	read, _ = shared.(func() (clientIDs, error))
	return read()
}
