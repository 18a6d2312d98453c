package mail

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Explain says why Deliver has failed, and what to change, for the server's administrator.
// Of the mail server's answer it quotes only the code, since the text may repeat a password.
func Explain(err error) string {
	if answer, ok := errors.AsType[*textproto.Error](err); ok && answer.Code/10 == 53 {
		return fmt.Sprintf("the mail server refuses the user name or the password (%d); some providers need an app password", answer.Code)
	}
	if refused, ok := errors.AsType[*gomail.SendError](err); ok && refused.ErrorCode() != 0 {
		return explainRefusal(refused)
	}
	network, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(*net.DNSError)):
		return "the mail server's name cannot be looked up; check its spelling"
	case network != nil && network.Op == "dial":
		return "the mail server cannot be reached; check its name and port, and whether a firewall blocks that port"
	case errors.As(err, new(x509.HostnameError)):
		return "the mail server's certificate is for another name; use that name"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "the mail server's certificate is not trusted, or has expired; if it is from your own CA, add the CA's certificate"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the mail server does not begin with TLS on this port; choose STARTTLS"
	case errors.Is(err, context.DeadlineExceeded):
		return "the mail server does not answer; if its port expects TLS from the first byte, choose implicit TLS"
	case strings.Contains(err.Error(), "STARTTLS"): // the client has no types for this error and the next
		return "the mail server offers no STARTTLS on this port, and KeepMQ sends nothing without TLS"
	case strings.Contains(err.Error(), "AUTH"):
		return "the mail server takes no password by AUTH PLAIN or LOGIN; enable one of them there, or leave out the user name"
	}
	return errs.Message(err)
}

func explainRefusal(refused *gomail.SendError) string {
	what := "the e-mail"
	switch refused.Reason {
	case gomail.ErrSMTPMailFrom:
		what = "the sender's address"
	case gomail.ErrSMTPRcptTo:
		what = "the recipient's address"
	}
	return fmt.Sprintf("the mail server refuses %s (%d); check both addresses, and whether it needs a user name", what, refused.ErrorCode())
}
