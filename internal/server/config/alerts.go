package config

import (
	"net"
	netmail "net/mail"
	"net/netip"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/mail"
)

// Alerts configures how alerts are delivered.
type Alerts struct {
	// Recipients are e-mail addresses that get the alerts of all organisations, without readings.
	Recipients []string `yaml:"recipients"`
	Mail       Mail     `yaml:"mail"`
	// WebhookAllow are private address ranges (CIDR) that webhooks, actions and connectors may call. Every
	// organisation may then send requests into them.
	WebhookAllow []string `yaml:"webhook_allow"`
	// WebhookCA is a PEM file with the CAs that are trusted for webhooks, instead of the system's.
	WebhookCA string `yaml:"webhook_ca"`
	// HeartbeatURL is an HTTPS address that the server calls every minute for as long as it is healthy, as Healthchecks.io and
	// Uptime Kuma expect. In a cluster, give all nodes the same.
	HeartbeatURL string `yaml:"heartbeat_url"`
	// HeartbeatCA is a PEM file with the CAs that are trusted for that address, instead of the system's.
	HeartbeatCA string `yaml:"heartbeat_ca"`
}

// Mail configures the SMTP server. Without one here, an administrator can set one up in the console.
type Mail struct {
	// Server is the SMTP server's host:port.
	Server string `yaml:"server"`
	// TLS is how TLS starts: `starttls`, or `implicit` for TLS from the first byte.
	TLS string `yaml:"tls"`
	// Username is the account at the SMTP server, if it needs one.
	Username string `yaml:"username"`
	// PasswordFile is a file with the account's password.
	PasswordFile string `yaml:"password_file"`
	// TokenFile is a file with an OAuth access token, in place of a password. It is read for every e-mail, and not renewed.
	TokenFile string `yaml:"token_file"`
	// Tenant is the Microsoft 365 tenant at which the server gets and renews OAuth tokens, in place of a password.
	Tenant string `yaml:"tenant"`
	// TokenURL is the HTTPS address of another OAuth token service, in place of a tenant.
	TokenURL string `yaml:"token_url"`
	// ClientID is the id of the OAuth client.
	ClientID string `yaml:"client_id"`
	// ClientSecretFile is a file with the secret of the OAuth client.
	ClientSecretFile string `yaml:"client_secret_file"`
	// Scope is what the OAuth client asks for. If it is empty, that is `https://outlook.office365.com/.default`.
	Scope string `yaml:"scope"`
	// Connections is the most connections to the SMTP server that are open at one time, up to 32.
	Connections int `yaml:"connections"`
	// From is the sender: an address, or `Name <address>`.
	From string `yaml:"from"`
	// CA is a PEM file with the CAs that are trusted for the SMTP server, instead of the system's. An OAuth token service may use either.
	CA string `yaml:"ca"`
}

// OAuthClient returns the keys for OAuth, except for the secret.
func (m Mail) OAuthClient() mail.OAuthClient {
	return mail.OAuthClient{Tenant: m.Tenant, TokenURL: m.TokenURL, ClientID: m.ClientID, Scope: m.Scope}
}

func (m Mail) validateOAuth(fail func(format string, args ...any)) {
	if !m.OAuthClient().UsesOAuth() && m.ClientSecretFile == "" {
		return
	}
	for _, mistake := range m.OAuthClient().Mistakes() {
		key, problem, _ := strings.Cut(mistake, " ")
		fail("alerts.mail.%s: %s", key, problem)
	}
	if m.ClientSecretFile == "" || m.Username == "" || m.PasswordFile != "" || m.TokenFile != "" {
		fail("alerts.mail.client_secret_file: OAuth needs it and alerts.mail.username, and neither password_file nor token_file")
	}
}

// validate reports every mistake in a to fail.
func (a Alerts) validate(fail func(format string, args ...any)) {
	email := func(key, s string) {
		if p, err := netmail.ParseAddress(s); err != nil || p.Address != s {
			fail("%s: %q is not an e-mail address", key, s)
		}
	}
	for _, s := range a.Recipients {
		email("alerts.recipients", s)
	}
	for _, s := range a.WebhookAllow {
		if _, err := netip.ParsePrefix(s); err != nil {
			fail("alerts.webhook_allow: %q is not a range such as 10.1.0.0/16", s)
		}
	}
	if a.HeartbeatURL != "" && !isHTTPS(a.HeartbeatURL) { // the message does not quote it, since its path is a key
		fail("alerts.heartbeat_url: must be an address such as https://monitor.example.com/ping/KEY; put a monitor without TLS behind a proxy that has it")
	}
	if a.Mail.TLS != "starttls" && a.Mail.TLS != "implicit" {
		fail("alerts.mail.tls: %q is neither starttls nor implicit", a.Mail.TLS)
	}
	if a.Mail.Server == "" {
		return
	}
	if host, port, err := net.SplitHostPort(a.Mail.Server); err != nil || host == "" || port == "" {
		fail("alerts.mail.server: %q is not host:port", a.Mail.Server)
	}
	if _, err := netmail.ParseAddress(a.Mail.From); err != nil {
		fail("alerts.mail.from: %q is not an e-mail address; write name@example.com or Name <name@example.com>", a.Mail.From)
	}
	if a.Mail.TokenFile != "" && (a.Mail.Username == "" || a.Mail.PasswordFile != "") {
		fail("alerts.mail.token_file: needs alerts.mail.username, and no password_file")
	}
	a.Mail.validateOAuth(fail)
	if a.Mail.Connections < 1 || a.Mail.Connections > mail.MaxConnections {
		fail("alerts.mail.connections: must be from 1 to %d", mail.MaxConnections)
	}
}

func isHTTPS(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Scheme == "https" && u.Hostname() != ""
}
