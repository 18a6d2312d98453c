package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
)

func (s *server) mailServerRoutes(r router) {
	single(r, "/server/mail", "get-mail-server", "Get the mail server's settings, without the password", s.getMailServer)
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
}

// NewMailServer replaces the mail server's settings.
type NewMailServer struct {
	Server   string `json:"server" maxLength:"260" doc:"A host, with an optional port."`
	TLS      string `json:"tls,omitempty" enum:"starttls,implicit" doc:"By default implicit on port 465, and starttls on others."`
	Username string `json:"username,omitempty" maxLength:"254"`
	Password string `json:"password,omitempty" maxLength:"4096" doc:"If it is left out, the stored one stays, unless server, username or ca changes."`
	From     string `json:"from" maxLength:"400" doc:"The sender's address, which may have a name."`
	CA       string `json:"ca,omitempty" maxLength:"32768" doc:"The CAs to trust instead of the system's, in PEM form."`
}

// MailTest says where a test e-mail goes.
type MailTest struct {
	Recipient string `json:"recipient" maxLength:"254"`
}

func (s *server) getMailServer(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[MailServer], error) {
	status, err := s.MailServer.Status(ctx, actor)
	return reply(status, err, func(x mailserver.Status) MailServer {
		return MailServer{Server: x.Server, TLS: x.TLS, Username: x.Username, From: x.From, CA: x.CA, InFile: x.InFile}
	})
}

func (s *server) setMailServer(ctx context.Context, actor iam.Actor, in *struct{ Body NewMailServer }) (*body[MailServer], error) {
	x := in.Body
	settings := mailserver.Settings{Server: x.Server, TLS: x.TLS, Username: x.Username, From: x.From, CA: x.CA}
	if err := s.MailServer.Set(ctx, actor, settings, secret.New(x.Password)); err != nil {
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
