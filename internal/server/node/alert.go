package node

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/server/config"
)

// openAlerts builds what tells people of what is unusual.
func (n *Node) openAlerts() error {
	c := n.config.Alerts
	guard, err := guardOf("alerts.webhook_allow", c.WebhookAllow)
	if err != nil {
		return err
	}
	roots, err := authorities("alerts.webhook_ca", c.WebhookCA)
	if err != nil {
		return err
	}
	n.alerts = alert.New(alert.Config{
		DB:           n.db,
		Ring:         n.ring,
		Access:       n.registry.Access,
		Certificates: n.registry.Certificates,
		Members:      n.registry.Members,
		People:       n.registry.People,
		Webhooks:     webhook.New(guard, roots),
		Operators:    c.Recipients,
		Server:       n.URL,
		Log:          n.log,
		Mail:         n.post.Mail,
	})
	n.limitLog.Watch(func(e quota.Event) {
		n.alerts.Note(alert.Fact{Kind: alert.LimitReached, Org: auth.OrgID(e.Org), Who: "limit:" + e.Limit.String(), Client: e.Client})
	})
	n.openReporter()
	n.limitLog.WatchBlocked(func(e quota.Event) {
		n.registry.Verifier.NoteFullQueue(e)
		if e.DiskFull {
			n.control.reporter.NoteRefused(auth.OrgID(e.Org))
		}
	})
	n.registry.Devices.OnSetAside(n.forgetLimitEvents)
	n.registry.Devices.OnHandover(n.forgetLimitEventsOnHandover)
	return nil
}

// resolveAlerts resolves the alerts about routes, queues and histories that have recovered, until ctx ends.
func (n *Node) resolveAlerts(ctx context.Context) {
	const failure = "cannot check whether alerts have ended; retrying"
	routes := func(ctx context.Context) error { return n.services.Deliveries.ResolveAlerts(ctx, n.alerts) }
	background.Run(ctx, n.log,
		background.Job{Do: routes, Every: 10 * time.Second, Failure: failure},
		background.Job{Do: n.queues.ResolveDrained, Every: time.Minute, Failure: failure},
		background.Job{Do: n.history.ResolveAlerts, Every: time.Minute, Failure: failure})
}

// openPost builds what sends e-mails. Unless the configuration names a mail server, loadMailServer gives it the stored one.
func (n *Node) openPost() (err error) {
	sender := new(mail.Sender)
	if m := n.config.Alerts.Mail; m.Server != "" {
		sender, err = newMailSender(m)
		if err != nil {
			return err
		}
	}
	sender.Domain = n.publicHost
	n.post = mailqueue.New(mailqueue.Config{DB: n.db, Ring: n.ring, Mail: sender, Server: n.URL, Log: n.log})
	return nil
}

// publicHost returns the name by which people reach the server.
func (n *Node) publicHost() string {
	address, err := url.Parse(n.URL())
	if err != nil {
		return ""
	}
	return address.Hostname()
}

// loadMailServer has e-mail go through the mail server that an administrator has set up, unless the configuration names one.
func (n *Node) loadMailServer(ctx context.Context) error {
	n.mailServer = mailserver.New(mailserver.Config{DB: n.db, Ring: n.ring, People: n.registry.People, Sender: n.post.Mail, Log: n.log})
	if err := n.mailServer.Load(ctx); err != nil {
		return err
	}
	if !n.post.Ready() {
		n.log.Info("no mail server is set up (alerts.mail, or in the console): people get no e-mail")
	}
	return nil
}

// CheckMail reads the files of the mail server and the heartbeat, as a start does. It does not connect.
func CheckMail(c config.Config) error {
	if _, err := authorities("alerts.heartbeat_ca", c.Alerts.HeartbeatCA); err != nil {
		return err
	}
	if c.Alerts.Mail.Server == "" {
		return nil
	}
	_, err := newMailSender(c.Alerts.Mail)
	return err
}

func newMailSender(m config.Mail) (_ *mail.Sender, err error) {
	x := mail.Config{Server: m.Server, Implicit: m.TLS == "implicit", Username: m.Username, From: m.From, Connections: m.Connections, OAuth: m.OAuthClient()}
	if x.Roots, err = authorities("alerts.mail.ca", m.CA); err != nil {
		return nil, err
	}
	if m.PasswordFile != "" {
		if x.Password, err = readSecret("alerts.mail.password_file", m.PasswordFile); err != nil {
			return nil, err
		}
	}
	if m.TokenFile != "" {
		x.Token = func() (secret.String, error) { return readSecret("alerts.mail.token_file", m.TokenFile) }
		if _, err := x.Token(); err != nil {
			return nil, err
		}
	}
	if m.ClientSecretFile != "" {
		if x.ClientSecret, err = readSecret("alerts.mail.client_secret_file", m.ClientSecretFile); err != nil {
			return nil, err
		}
	}
	if m.CA != "" {
		if x.TokenCA, err = textfile.ReadPEM(m.CA); err != nil {
			return nil, fmt.Errorf("alerts.mail.ca: %w", err)
		}
	}
	return mail.New(x)
}

// guardOf returns the guard that lets requests through to ranges, too, which key
// names.
func guardOf(key string, ranges []string) (g webhook.Guard, err error) {
	for i, s := range ranges {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return g, fmt.Errorf("%s[%d]: %w", key, i, err)
		}
		g.Allowed = append(g.Allowed, p)
	}
	return g, nil
}

// signInClient returns what speaks to the sign-in providers of organisations.
func (n *Node) signInClient() (*oidc.Client, error) {
	guard, err := guardOf("sign_in.provider_allow", n.config.SignIn.ProviderAllow)
	if err != nil {
		return nil, err
	}
	roots, err := authorities("sign_in.provider_ca", n.config.SignIn.ProviderCA)
	if err != nil {
		return nil, err
	}
	return oidc.New(webhook.HTTP(guard, roots)), nil
}

// authorities reads a PEM file; without one, the system's hold.
func authorities(key, file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	b, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(b) {
		return nil, fmt.Errorf("%s: %s has no certificate in it", key, file)
	}
	return pool, nil
}
