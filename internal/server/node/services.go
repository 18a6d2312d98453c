package node

import (
	"context"
	"crypto/x509"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/geoip"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/services"
)

// openRegistry opens the certificate authority, the registry and the alerts. It starts nothing.
func (n *Node) openRegistry(ctx context.Context) error {
	if err := n.openAuthority(ctx); err != nil {
		return err
	}
	n.chosenLimits = n.config.Limits
	n.followDisk()
	n.config.Limits = n.config.Limits.CapSessionExpiry(n.config.MQTT.MaxSessionExpiry)
	n.ca.PublishAt(n.statusURL())
	post, err := n.newPost()
	if err != nil {
		return err
	}
	c := registry.Config{
		DB:            n.db,
		Ring:          n.ring,
		Issuer:        n.ca,
		Post:          post,
		Log:           n.log,
		Limits:        n.config.Limits,
		Domain:        n.config.Domain,
		Names:         slices.Concat(n.config.Names, n.config.TLS.ACME.Names),
		DeleteOrgRows: incident.DeleteAll,

		// These hooks reach parts that are built on the registry, and so do not exist yet.
		CertificatesChanged: func(ctx context.Context) error { return n.tls.certificates.Changed(ctx) },
		ClearOrgID:          n.clearOrgID,
		OrgCreated:          func(ctx context.Context, org auth.OrgID) { n.services.History.Created(ctx, org) },
		TypeChanged:         func(ctx context.Context, c devices.TypeChange) { n.services.TypeChanged(ctx, c) },
		Permitted:           func(a iam.Actor, org auth.OrgID, p rbac.Permission) { n.services.NoteRequest(a, org, p) },
		SignedIn:            func(s people.Session, before []people.Session) { n.services.Alerts.NoteSession(s, before) },
		Refused:             func(r refusals.NotedRefusal) { n.services.Alerts.NoteRefusal(r) },
	}
	if err := n.fetchLists(&c); err != nil {
		return err
	}
	if err := n.connectLoginServices(&c); err != nil {
		return err
	}
	if err := n.fetchKeys(&c); err != nil {
		return err
	}
	if file := n.config.CountryDatabase; file != "" {
		if n.countries, err = geoip.Open(file); err != nil {
			return err
		}
		n.onClose(n.countries.Close)
		c.Country = n.countries.Of
	}
	c.RightsLog = n.cluster.openRightsLog(ctx)
	n.registry = registry.New(c)
	n.tls.registry, n.tls.moreNames = n.registry, n.cluster.names
	n.ca.WhenFallen(n.registry.Verifier.VerifyAgain)
	n.ca.CountAsHeld(certificates.MayBeHeld)
	return n.openAlerts(ctx, post)
}

// openAlerts builds the services that a start needs before the stores are open, and the reporter of the server's own trouble.
func (n *Node) openAlerts(ctx context.Context, post *mailqueue.Post) error {
	guard, roots, err := webhookSettings(n.config)
	if err != nil {
		return err
	}
	signIn, err := signInClient(n.config)
	if err != nil {
		return err
	}
	n.services, err = services.New(ctx, services.Config{
		SignIn:    signIn,
		DB:        n.db,
		Ring:      n.ring,
		Audit:     n.audit,
		Registry:  n.registry,
		Post:      post,
		Log:       n.log,
		Limits:    n.config.Limits,
		LimitLog:  n.limitLog,
		Webhooks:  webhook.New(guard, roots),
		Operators: n.config.Alerts.Recipients,
		URL:       n.URL,
	})
	if err != nil {
		return err
	}
	if !post.Ready() {
		n.log.Info("no mail server is set up (alerts.mail, or in the console): people get no e-mail")
	}
	n.control.openReporter(n.health, n.services, n.log)
	n.limitLog.WatchBlocked(func(e quota.Event) {
		n.registry.Verifier.NoteFullQueue(e)
		if e.DiskFull {
			n.control.reporter.NoteRefused(auth.OrgID(e.Org))
		}
	})
	return nil
}

// openServices builds the services that work on the stores. It needs no network, except to reach PostgreSQL.
func (n *Node) openServices(ctx context.Context) error {
	webGuard, roots, err := webhookSettings(n.config)
	if err != nil {
		return err
	}
	bridgeGuard, err := guardOf("bridges.allow", n.config.Bridges.Allow)
	if err != nil {
		return err
	}
	err = n.services.Open(ctx, services.Process{
		Stores:    services.Stores{Engine: n.engine, Readings: n.series, Blobs: n.blobs},
		Cluster:   n.cluster.forServices(),
		Brokers:   func() services.Brokers { return n.broker },
		Observe:   n.observe,
		OwnClient: n.front.ownClient,
		MQTTPort:  n.MQTTPort,
		DeviceURL: func() string { return strings.TrimSuffix(n.reached().URL, "/") },
		MaxHTTPS:  maxHTTPS(),
		Stop:      n.stopping,
		Topology:  topology{n.cluster, n},
		Warnings:  n.warnings,
		Backups: backup.Config{Dir: n.folder.path, Format: formatVersion, Skip: notCopied, OpenPlace: n.openPlace,
			Configuration: n.configurationForBackup},
		Networks:     n.networks,
		RouteSockets: n.config.Routes.Sockets,
		BridgeGuard:  bridgeGuard,
		WebGuard:     webGuard,
		Web:          safehttp.New(webhook.HTTP(webGuard, roots)),
	})
	if err != nil {
		return err
	}
	n.ca.WhenVerified(n.readmit)
	if err := n.services.EraseAgain(ctx); err != nil {
		n.log.Error("cannot repeat all erasures from after the restored backup; their devices and accounts are disabled, retrying", "err", err)
	}
	n.services.RecordRights(ctx)
	n.folder.reserve.Fill()
	_ = n.saveAuditTail(ctx) // maintainFolder tries again, and logs why not
	n.alertDamage = n.services.Alerts.RaiseDamage
	return runSteps(ctx, n.announceDamage, n.tls.openCertificates)
}

// webhookSettings returns the addresses that webhooks may reach, and the authorities that they trust.
func webhookSettings(c config.Config) (webhook.Guard, *x509.CertPool, error) {
	guard, err := guardOf("alerts.webhook_allow", c.Alerts.WebhookAllow)
	if err != nil {
		return guard, nil, err
	}
	roots, err := authorities("alerts.webhook_ca", c.Alerts.WebhookCA)
	return guard, roots, err
}

// routeEnds returns the destinations that the route workers on this node may reach.
func routeEnds(c config.Config) (forwarding.Ends, error) {
	guard, roots, err := webhookSettings(c)
	if err != nil {
		return forwarding.Ends{}, err
	}
	ends := forwarding.Ends{Web: safehttp.New(webhook.HTTP(guard, roots))}
	ends.Guard, err = guardOf("routes.allow", c.Routes.Allow)
	return ends, err
}
