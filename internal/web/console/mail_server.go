package console

import (
	"net/http"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
)

// A mailServerPage lets an administrator set up and test the mail server.
type mailServerPage struct {
	frame
	said
	Mail     mailserver.Status
	Form     []input
	Problems []string // with the latest e-mails
}

func (s *server) showMailServer(w http.ResponseWriter, r *http.Request, actor iam.Actor, p mailServerPage) (err error) {
	if p.Mail, err = s.MailServer.Status(r.Context(), actor); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	me, err := s.registry.People.Person(r.Context(), actor, actor.Principal.ID)
	if err != nil {
		return err
	}
	if !p.Mail.InFile {
		p.Form = mailServerFields(p.Mail.Settings)
	}
	p.Form = append(p.Form, input{Name: "recipient", Label: "Recipient of a test", Value: me.Email, Max: 254, Optional: !p.Mail.InFile})
	p.Form = refill(r, p.Form...)
	letters, err := s.registry.People.Letters(r.Context(), actor, "", "", 20)
	if err != nil {
		return err
	}
	for _, l := range letters {
		if l.Error != "" {
			p.Problems = append(p.Problems, l.To+": "+l.Error)
		}
	}
	return s.render(w, r, p.status(), "mail_server.html", p)
}

func mailServerFields(x mailserver.Settings) []input {
	password := input{Name: "password", Label: "Password", Type: "password", Max: 4096, Optional: true}
	clientSecret := input{Name: "client_secret", Label: "Client secret", Type: "password", Max: 4096, Optional: true}
	switch {
	case x.UsesOAuth():
		clientSecret.Hint = "Leave it empty to keep the stored one. Another server, user name, CA, tenant, token URL, client id or scope needs it again."
	case x.Username != "":
		password.Hint = "Leave it empty to keep the stored one. Another server, user name or CA needs it again."
	}
	connections := ""
	if x.Connections != 0 {
		connections = strconv.Itoa(x.Connections)
	}
	if x.TLS == x.UsualTLS() {
		x.TLS = "" // so that it follows a change of the port
	}
	ways := []choice{{"", "As is usual on the port"}, {mailserver.StartTLS, "STARTTLS (port 587)"}, {mailserver.Implicit, "Implicit TLS, or SSL (port 465)"}}
	form := []input{
		{Name: "server", Label: "Server", Value: x.Server, Max: 260, Example: "smtp.example.com:587"},
		{Name: "tls", Label: "Encryption", Value: x.TLS, Choices: ways},
		{Name: "username", Label: "User name", Value: x.Username, Max: 254, Optional: true},
		password,
		{Name: "from", Label: "Sender", Value: x.From, Max: 400, Example: "keepmq@example.com"},
		{Name: "ca", Label: "CA certificate", Value: x.CA, Type: "area", Rows: 2, Max: 32768, Optional: true,
			Hint: "You need this only if the mail server's certificate comes from a private CA."},
		{Name: "connections", Label: "Connections", Value: connections, Max: 2, Optional: true,
			Hint: "At most this many connections are open at one time. The default is 3, which Microsoft 365 allows."},
		{Name: "tenant", Label: "Microsoft 365 tenant", Value: x.Tenant, Max: 253, Optional: true,
			Hint: "To sign in with OAuth in place of a password, fill in this or the token URL, the client id and the client secret."},
		{Name: "token_url", Label: "Token URL", Value: x.TokenURL, Max: 2000, Optional: true, Hint: "For OAuth at another provider."},
		{Name: "client_id", Label: "Client id", Value: x.ClientID, Max: 254, Optional: true},
		clientSecret,
		{Name: "scope", Label: "Scope", Value: x.Scope, Max: 1000, Optional: true, Hint: "For OAuth. The default is that of Microsoft 365."},
	}
	return foldNamed(form, "ca", "connections", "tenant", "token_url", "client_id", "client_secret", "scope")
}

func postedMailServer(r *http.Request) (mailserver.Settings, mailserver.Secrets) {
	x := mailserver.Settings{Server: posted(r, "server"), TLS: posted(r, "tls"), Username: posted(r, "username"), From: posted(r, "from"), CA: posted(r, "ca")}
	x.Tenant, x.TokenURL, x.ClientID, x.Scope = posted(r, "tenant"), posted(r, "token_url"), posted(r, "client_id"), posted(r, "scope")
	if text := posted(r, "connections"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n == 0 {
			n = -1 // the service reports it with the other mistakes
		}
		x.Connections = n
	}
	return x, mailserver.Secrets{Password: secret.New(r.PostFormValue("password")), ClientSecret: secret.New(posted(r, "client_secret"))}
}

func (s *server) submitMailServer(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	outcome := "saved"
	switch posted(r, "do") {
	case "test":
		return s.testMailServer(w, r, actor)
	case "delete":
		outcome = "deleted"
		err = s.MailServer.Delete(r.Context(), actor)
	default:
		settings, secrets := postedMailServer(r)
		err = s.MailServer.Set(r.Context(), actor, settings, secrets)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showMailServer, mailServerPage{})
	}
	return leadTo(w, r, "/server/mail", auth.OrgID(posted(r, "org")), outcome)
}

// testMailServer tests the settings in the form or, if it has none, those in use.
func (s *server) testMailServer(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	to := posted(r, "recipient")
	success := "The mail server has taken the test. Look for it at " + to + "."
	if r.PostForm.Has("server") {
		settings, secrets := postedMailServer(r)
		err = s.MailServer.Try(r.Context(), actor, settings, secrets, to)
		success += " A test does not save the settings."
	} else {
		err = s.MailServer.Test(r.Context(), actor, to)
	}
	var p mailServerPage
	if err != nil {
		return showRefusal(w, r, actor, err, s.showMailServer, p)
	}
	p.Done = success
	return s.showMailServer(w, r, actor, p)
}
