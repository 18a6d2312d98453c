package mailserver

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
)

// The ways in which TLS starts.
const (
	StartTLS = "starttls"
	Implicit = "implicit"
)

// Settings say how to reach a mail server, except for the Secrets. Their JSON is stored.
type Settings struct {
	Server   string `json:"server"` // host:port; without a port, the usual one
	TLS      string `json:"tls"`    // StartTLS or Implicit; "": as is usual on the port
	Username string `json:"username"`
	From     string `json:"from"`
	CA       string `json:"ca"` // PEM; "": the system's CAs

	Connections int `json:"connections,omitempty"` // 0: mail.DefaultConnections
	mail.OAuthClient
}

// Secrets are the credentials with which an account signs in: one of them, or none. An empty secret keeps the stored one.
type Secrets struct {
	Password     secret.String
	ClientSecret secret.String // of Settings.OAuthClient
}

// An account is the stored form of the settings and the secrets.
type account struct {
	Settings
	Password     string `json:"password"`
	ClientSecret string `json:"client_secret,omitempty"`
}

var hostName = regexp.MustCompile(`^[a-z0-9_][a-z0-9_.-]{0,252}$`)

// withDefaults returns the settings in one spelling, with a port and a way to start TLS.
func (x Settings) withDefaults() Settings {
	x.Server = strings.ToLower(x.Server)
	x.CA = strings.TrimSpace(strings.ReplaceAll(x.CA, "\r\n", "\n"))
	if !strings.Contains(x.Server, ":") {
		port := "587"
		if x.TLS == Implicit {
			port = "465"
		}
		x.Server = net.JoinHostPort(x.Server, port)
	}
	x.TLS = cmp.Or(x.TLS, x.UsualTLS())
	return x
}

// UsualTLS returns how TLS usually starts on the server's port.
func (x Settings) UsualTLS() string {
	if strings.HasSuffix(x.Server, ":465") {
		return Implicit
	}
	return StartTLS
}

func isHostAndPort(server string) bool {
	host, port, err := net.SplitHostPort(server)
	if err != nil {
		return false
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return false
	}
	_, err = netip.ParseAddr(host)
	return err == nil || hostName.MatchString(host)
}

// changed returns the account with new settings, or all mistakes in them. An empty secret keeps the old one, but
// only if no setting has changed that determines who receives the secret.
func (x account) changed(to Settings, secrets Secrets) (account, error) {
	next := account{to.withDefaults(), secrets.Password.Reveal(), secrets.ClientSecret.Reveal()}
	if next.Server == x.Server && next.Username == x.Username && next.CA == x.CA && next.OAuthClient == x.OAuthClient {
		next.Password = cmp.Or(next.Password, x.Password)
		next.ClientSecret = cmp.Or(next.ClientSecret, x.ClientSecret)
	}
	var mistakes iam.Mistakes
	require := func(ok bool, problem string) {
		if !ok {
			mistakes.Add(errs.E(errs.Invalid, "%s", problem))
		}
	}
	require(isHostAndPort(next.Server), "server must be a host name with an optional port, such as smtp.example.com:587")
	require(next.TLS == StartTLS || next.TLS == Implicit, "tls must be starttls or implicit")
	require(len(next.From) <= 400 && mail.CheckSender(next.From) == nil, "from must look like name@example.com or Name <name@example.com>")
	require(safetext.IsLine(next.Username, 254), "username must be one line of at most 254 characters")
	if next.UsesOAuth() || next.ClientSecret != "" {
		mistakes = append(mistakes, next.OAuthClient.Mistakes()...)
		require(next.Username != "", "username is needed for OAuth, and is the address of the mailbox that sends")
		require(next.Password == "", "password is not used with OAuth, so leave it out")
		require(next.ClientSecret != "", "client_secret is needed for OAuth, and again whenever the server, the user name, the CA or an OAuth setting changes")
	} else {
		require(next.Username != "" || next.Password == "", "username is needed with a password")
		require(next.Username == "" || next.Password != "",
			"password is needed with a user name, and again whenever the server, the user name or the CA changes")
	}
	require(next.Connections >= 0 && next.Connections <= mail.MaxConnections, fmt.Sprintf("connections must be from 1 to %d", mail.MaxConnections))
	require(next.CA == "" || isCA(next.CA), "ca must be certificates in PEM form, without a private key")
	return next, mistakes.Err()
}

// isCA refuses a file that also has a key, because the CA is displayed later.
func isCA(text string) bool {
	return x509.NewCertPool().AppendCertsFromPEM([]byte(text)) && !strings.Contains(text, "PRIVATE KEY")
}

// sender returns a Sender that uses the account. The Sender of the zero account is not ready.
func (x account) sender() (*mail.Sender, error) {
	if x.Server == "" {
		return new(mail.Sender), nil
	}
	c := mail.Config{Server: x.Server, Implicit: x.TLS == Implicit, Username: x.Username, Password: secret.New(x.Password), From: x.From}
	c.OAuth, c.ClientSecret, c.TokenCA = x.OAuthClient, secret.New(x.ClientSecret), []byte(x.CA)
	c.Connections = x.Connections
	if x.CA != "" {
		c.Roots = x509.NewCertPool()
		c.Roots.AppendCertsFromPEM([]byte(x.CA))
	}
	return mail.New(c)
}
