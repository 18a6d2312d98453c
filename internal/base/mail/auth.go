package mail

import (
	"slices"
	"strings"

	"github.com/wneessen/go-mail/smtp"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A login authenticates one connection with a mechanism that the server offers.
type login struct {
	config Config
	chosen smtp.Auth
}

// Start implements smtp.Auth.
func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	offers := func(mechanism string) bool {
		return slices.ContainsFunc(server.Auth, func(m string) bool { return strings.EqualFold(m, mechanism) })
	}
	user, credential, usable := l.config.Username, l.config.Password, []string{"PLAIN", "LOGIN", "XOAUTH2"}
	if l.config.Token != nil {
		var err error
		if credential, err = l.config.Token(); err != nil {
			return "", nil, err
		}
		usable = []string{"XOAUTH2"}
	}
	i := slices.IndexFunc(usable, offers)
	if i < 0 {
		return "", nil, errs.E(errs.Unavailable, "the mail server offers AUTH %.100q; enable %s there", strings.Join(server.Auth, " "), strings.Join(usable, " or "))
	}
	switch usable[i] {
	case "PLAIN":
		l.chosen = smtp.PlainAuth("", user, credential.Reveal(), server.Name, false)
	case "LOGIN":
		l.chosen = smtp.LoginAuth(user, credential.Reveal(), server.Name, false)
	default:
		l.chosen = smtp.XOAuth2Auth(user, credential.Reveal())
	}
	return l.chosen.Start(server)
}

// Next implements smtp.Auth.
func (l *login) Next(challenge []byte, more bool) ([]byte, error) {
	return l.chosen.Next(challenge, more)
}
