package mail

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Explain says why Deliver has failed, and what to change, for the server's administrator.
// Of the mail server's answer it quotes only the code, since the text may repeat a password.
func Explain(err error) string {
	if errors.Is(err, errOAuth) {
		return errs.Message(err)
	}
	if code := loginRefusal(err); code != 0 {
		return fmt.Sprintf("the mail server refuses the user name or the password (%d); Microsoft 365 needs OAuth in place of a password, "+
			"and Gmail an app password; see: keepmq manual mail", code)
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
	case strings.Contains(err.Error(), "enable XOAUTH2"):
		return "the mail server takes no token by AUTH XOAUTH2; enable that there, or sign in with a password"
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
	codes, _ := statusCodes(refused)
	return fmt.Sprintf("the mail server refuses %s (%s); check both addresses, whether it needs a user name, and whether it accepts this server",
		what, codes)
}

// AffectsAll reports whether an error of Deliver would have been the same for any recipient and message.
func AffectsAll(err error) bool {
	refused, answered := errors.AsType[*gomail.SendError](err)
	return errs.CodeOf(err) == errs.Unavailable && (!answered || refused.Reason == gomail.ErrSMTPMailFrom)
}

// MayHaveArrived reports whether Deliver failed only because no answer came after the whole message was sent.
func MayHaveArrived(err error) bool {
	refused, ok := errors.AsType[*gomail.SendError](err)
	return ok && refused.Reason == gomail.ErrSMTPDataClose && refused.ErrorCode() == 0
}
