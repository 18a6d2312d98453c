package config

import (
	"net"
	"net/mail"
	"net/netip"
	"net/url"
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
	// TokenFile is a file with an OAuth access token, in place of a password. It is read for every e-mail.
	TokenFile string `yaml:"token_file"`
	// From is the sender: an address, or `Name <address>`.
	From string `yaml:"from"`
	// CA is a PEM file with the CAs that are trusted for the SMTP server, instead of the system's.
	CA string `yaml:"ca"`
}

// validate reports every mistake in a to fail.
func (a Alerts) validate(fail func(format string, args ...any)) {
	email := func(key, s string) {
		if p, err := mail.ParseAddress(s); err != nil || p.Address != s {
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
	if _, err := mail.ParseAddress(a.Mail.From); err != nil {
		fail("alerts.mail.from: %q is not an e-mail address; write name@example.com or Name <name@example.com>", a.Mail.From)
	}
	if a.Mail.TokenFile != "" && (a.Mail.Username == "" || a.Mail.PasswordFile != "") {
		fail("alerts.mail.token_file: needs alerts.mail.username, and no password_file")
	}
}

func isHTTPS(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Scheme == "https" && u.Hostname() != ""
}
