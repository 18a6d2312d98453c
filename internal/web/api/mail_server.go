package api

import (
	"cmp"
	"context"

	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
)

func (s *server) mailServerRoutes(r router) {
	single(r, "/server/mail", "get-mail-server", "Get the mail server's settings, without its secrets", s.getMailServer)
	replace(r, "/server/mail", "set-mail-server", "Set up the mail server, unless the server's configuration does", s.setMailServer)
	remove(r, "/server/mail", "delete-mail-server", "Remove the mail server", s.deleteMailServer)
	end(r, "/server/mail/test", "test-mail-server", "Send a test e-mail, and wait for the mail server's answer", s.testMailServer)
}

// MailServer is the SMTP server through which e-mail is sent.
type MailServer struct {
	Server   string `json:"server" doc:"host:port; empty if none is set up."`
	TLS      string `json:"tls,omitempty" enum:"starttls,implicit"`
	Username string `json:"username,omitempty"`
	From     string `json:"from,omitempty"`
	CA       string `json:"ca,omitempty"`
	InFile   bool   `json:"in_file" doc:"The server's configuration sets it, so it cannot be changed here."`

	Connections int64  `json:"connections,omitempty" doc:"The most that are open at one time."`
	Tenant      string `json:"tenant,omitempty"`
	TokenURL    string `json:"token_url,omitempty"`
	ClientID    string `json:"client_id,omitempty"`
	Scope       string `json:"scope,omitempty"`
}

// NewMailServer replaces the mail server's settings.
type NewMailServer struct {
	Server   string `json:"server" maxLength:"260" doc:"A host, with an optional port."`
	TLS      string `json:"tls,omitempty" enum:"starttls,implicit" doc:"By default implicit on port 465, and starttls on others."`
	Username string `json:"username,omitempty" maxLength:"254"`
	Password string `json:"password,omitempty" maxLength:"4096" doc:"If it is left out, the stored one stays, unless server, username or ca changes."`
	From     string `json:"from" maxLength:"400" doc:"The sender's address, which may have a name."`
	CA       string `json:"ca,omitempty" maxLength:"32768" doc:"The CAs to trust instead of the system's, in PEM form."`

	Connections int64 `json:"connections,omitempty" minimum:"0" maximum:"32" doc:"The most that are open at one time. 0 or absent: 3."`

	Tenant       string `json:"tenant,omitempty" maxLength:"253" doc:"Signs in with OAuth client credentials at this Microsoft 365 tenant."`
	TokenURL     string `json:"token_url,omitempty" maxLength:"2000" doc:"In place of tenant: the HTTPS address of another token service."`
	ClientID     string `json:"client_id,omitempty" maxLength:"254"`
	ClientSecret string `json:"client_secret,omitempty" maxLength:"4096" doc:"If it is left out, the stored one stays, as a password does."`
	Scope        string `json:"scope,omitempty" maxLength:"1000" doc:"Default: https://outlook.office365.com/.default."`
}

// MailTest says where a test e-mail goes.
type MailTest struct {
	Recipient string `json:"recipient" maxLength:"254"`
}

func (s *server) getMailServer(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[MailServer], error) {
	status, err := s.MailServer.Status(ctx, actor)
	return reply(status, err, func(x mailserver.Status) MailServer {
		shown := MailServer{Server: x.Server, TLS: x.TLS, Username: x.Username, From: x.From, CA: x.CA, InFile: x.InFile,
			Tenant: x.Tenant, TokenURL: x.TokenURL, ClientID: x.ClientID, Scope: x.Scope}
		if x.Server != "" {
			shown.Connections = int64(cmp.Or(x.Connections, mail.DefaultConnections))
		}
		return shown
	})
}

func (s *server) setMailServer(ctx context.Context, actor iam.Actor, in *struct{ Body NewMailServer }) (*body[MailServer], error) {
	x := in.Body
	settings := mailserver.Settings{Server: x.Server, TLS: x.TLS, Username: x.Username, From: x.From, CA: x.CA, Connections: int(x.Connections)}
	settings.OAuthClient = mail.OAuthClient{Tenant: x.Tenant, TokenURL: x.TokenURL, ClientID: x.ClientID, Scope: x.Scope}
	secrets := mailserver.Secrets{Password: secret.New(x.Password), ClientSecret: secret.New(x.ClientSecret)}
	if err := s.MailServer.Set(ctx, actor, settings, secrets); err != nil {
		return nil, err
	}
	return s.getMailServer(ctx, actor, nil)
}

func (s *server) deleteMailServer(ctx context.Context, actor iam.Actor, _ *struct{}) error {
	return s.MailServer.Delete(ctx, actor)
}

func (s *server) testMailServer(ctx context.Context, actor iam.Actor, in *struct{ Body MailTest }) error {
	return s.MailServer.Test(ctx, actor, in.Body.Recipient)
}
