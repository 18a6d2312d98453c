package node

import (
	"context"
	"crypto/x509"
	"net/http"
	"net/url"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// connectLoginServices lets the registry call login services, at the addresses that routes may reach.
func (n *Node) connectLoginServices(c *registry.Config) error {
	guard, err := guardOf("routes.allow", n.config.Routes.Allow)
	if err != nil {
		return err
	}
	c.LoginServices = loginservice.Config{
		HTTP:      func(roots *x509.CertPool) *http.Client { return webhook.HTTP(guard, roots) },
		CheckHost: func(u *url.URL) error { return route.CheckHosts(guard, u) },
		Failed: func(org auth.OrgID, service string) {
			n.alerts.Note(alert.Fact{Kind: alert.LoginServiceFailed, Org: org, Who: "login-service:" + service})
		},
		Queued: n.hasQueued,
	}
	return nil
}

// hasQueued reports whether messages wait in the session of a client.
func (n *Node) hasQueued(ctx context.Context, who auth.Principal, client string) (bool, error) {
	session, err := n.engine.Inspect(ctx, engine.SessionID{Owner: who, Client: client})
	if errs.CodeOf(err) == errs.NotFound {
		return false, nil
	}
	return session.Queue.Messages > 0, err
}
