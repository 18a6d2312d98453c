// Package mail sends e-mails that others have written.
//
// It promises that nothing, a password least of all, goes over a connection that
// is not TLS with a certificate that is trusted for the server's name. It keeps
// nothing and retries nothing.
package mail

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"strconv"
	"sync/atomic"
	"time"

	gomail "github.com/wneessen/go-mail"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
)

// Timeout bounds the sending of one e-mail.
const Timeout = 30 * time.Second

// A Config says through whom e-mails are sent.
type Config struct {
	Server   string // host:port
	Implicit bool   // TLS from the first byte; else STARTTLS, without which nothing is sent
	Username string // empty: the server asks for none
	Password secret.String
	// Token, if set, replaces Password. It returns the current OAuth access token.
	Token func() (secret.String, error)
	From  string         // an address, or Name <address>
	Roots *x509.CertPool // nil: the system's
}

// A Sender sends. It may be used from any goroutine. The zero Sender has no mail server yet.
type Sender struct {
	current atomic.Pointer[relay]

	sent, failed atomic.Uint64
}

// Ready reports whether s has a mail server. A nil Sender has none.
func (s *Sender) Ready() bool { return s != nil && s.current.Load() != nil }

// Use has s send as other does from now on, or not at all if other is not Ready.
func (s *Sender) Use(other *Sender) { s.current.Store(other.current.Load()) }

// Config returns what s sends with, or the zero Config.
func (s *Sender) Config() Config {
	if r := s.current.Load(); r != nil {
		return r.config
	}
	return Config{}
}

// A relay is a mail server.
type relay struct {
	config Config
	host   string
	port   int
}

// New returns a Sender.
func New(c Config) (*Sender, error) {
	host, p, err := net.SplitHostPort(c.Server)
	if err != nil {
		return nil, fmt.Errorf("mail server: %w", err)
	}
	port, err := strconv.Atoi(p)
	if err != nil {
		return nil, fmt.Errorf("mail server: port %q is not a number", p)
	}
	if err := CheckSender(c.From); err != nil {
		return nil, fmt.Errorf("mail sender: %w", err)
	}
	s := new(Sender)
	s.current.Store(&relay{config: c, host: host, port: port})
	return s, nil
}

// CheckSender checks an e-mail address that may have a name, as in Name <address>.
func CheckSender(s string) error {
	from, err := mail.ParseAddress(s)
	if err != nil {
		return err
	}
	return CheckAddress(from.Address)
}

// CheckAddress checks an e-mail address: nothing but that, with no name.
func CheckAddress(s string) error {
	a, err := mail.ParseAddress(s)
	if err != nil || a.Address != s || len(s) > 254 {
		return errs.E(errs.Invalid, "an e-mail address must look like name@example.com, with at most 254 characters")
	}
	for _, c := range []byte(s) {
		if c <= ' ' || c >= 0x7f {
			return errs.E(errs.Invalid, "an e-mail address must be ASCII without spaces")
		}
	}
	return nil
}

// An Email is one message, written and ready to be sent.
type Email struct {
	ID          string // the same in every attempt
	Subject     string
	Text, HTML  string
	At          time.Time
	Unsubscribe string // the URL that ends such e-mails with one click (RFC 8058); empty: there is none
	Images      []File // inline; the HTML refers to them as cid:Name (RFC 2392)
	Attachments []File
}

// A File is sent with an Email.
type File struct {
	Name string // a file name, such as logo.png
	Type string // such as image/png
	Data []byte
}

// Deliver makes one attempt to send e to one address. An address that the mail
// server refuses for good is Invalid.
func (s *Sender) Deliver(ctx context.Context, to string, e Email) error {
	r := s.current.Load()
	if r == nil {
		return errs.E(errs.NotFound, "this server sends no e-mail")
	}
	if err := r.deliver(ctx, to, e); err != nil {
		s.failed.Add(1)
		return err
	}
	s.sent.Add(1)
	return nil
}

// Attempts returns how many calls of Deliver have succeeded and failed.
func (s *Sender) Attempts() (sent, failed uint64) { return s.sent.Load(), s.failed.Load() }

func (s *relay) deliver(ctx context.Context, to string, e Email) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	msg := gomail.NewMsg()
	if err := msg.From(s.config.From); err != nil {
		return fmt.Errorf("write e-mail: %w", err)
	}
	if err := msg.To(to); err != nil {
		return errs.Wrap(errs.Invalid, err, "the address cannot be used")
	}
	msg.Subject(e.Subject)
	msg.SetDateWithValue(e.At)
	msg.SetMessageIDWithValue(e.ID + "@keepmq.invalid")
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	if e.Unsubscribe != "" {
		msg.SetGenHeader(gomail.HeaderListUnsubscribe, "<"+e.Unsubscribe+">")
		msg.SetGenHeader(gomail.HeaderListUnsubscribePost, "List-Unsubscribe=One-Click")
	}
	msg.SetBodyString(gomail.TypeTextPlain, e.Text)
	msg.AddAlternativeString(gomail.TypeTextHTML, e.HTML)
	for _, image := range e.Images {
		mediaType := gomail.WithFileContentType(gomail.ContentType(image.Type))
		if err := msg.EmbedReader(image.Name, bytes.NewReader(image.Data), mediaType); err != nil {
			return fmt.Errorf("attach image: %w", err)
		}
	}
	for _, file := range e.Attachments {
		mediaType := gomail.WithFileContentType(gomail.ContentType(file.Type))
		if err := msg.AttachReader(file.Name, bytes.NewReader(file.Data), mediaType); err != nil {
			return fmt.Errorf("attach file: %w", err)
		}
	}

	var conn net.Conn // closed here: the client leaves it open where there is no TLS
	defer func() {
		if conn != nil {
			conn.Close()
		}
	}()
	secure := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: s.host, RootCAs: s.config.Roots}
	opts := []gomail.Option{
		gomail.WithDialContextFunc(func(_ context.Context, network, address string) (_ net.Conn, err error) {
			if s.config.Implicit {
				conn, err = (&tls.Dialer{Config: secure}).DialContext(ctx, network, address)
			} else {
				conn, err = new(net.Dialer).DialContext(ctx, network, address)
			}
			if opened := conn; err == nil { // the client itself would wait for a greeting beyond ctx
				context.AfterFunc(ctx, func() { opened.Close() })
			}
			return conn, err
		}),
		gomail.WithPort(s.port), gomail.WithTimeout(Timeout), gomail.WithTLSPolicy(gomail.TLSMandatory),
		gomail.WithTLSConfig(secure),
	}
	if s.config.Implicit {
		opts = append(opts, gomail.WithSSL())
	}
	if s.config.Username != "" {
		opts = append(opts, gomail.WithSMTPAuthCustom(&login{config: s.config}))
	}
	client, err := gomail.NewClient(s.host, opts...)
	if err != nil {
		return fmt.Errorf("mail client: %w", err)
	}
	// After a 250 to DATA the server has the e-mail, whatever fails later (RFC 5321, 6.1).
	if err := client.DialAndSendWithContext(ctx, msg); err != nil && !msg.IsDelivered() {
		if refused := new(gomail.SendError); errors.As(err, &refused) && refused.Reason == gomail.ErrSMTPRcptTo && refused.ErrorCode() >= 500 {
			return errs.Wrap(errs.Invalid, err, "the mail server refuses the address")
		}
		return errs.Wrap(errs.Unavailable, errors.Join(err, ctx.Err()), "the mail server could not be reached, or rejected the e-mail")
	}
	return nil
}
