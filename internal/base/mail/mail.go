// Package mail sends e-mails that others have written.
//
// It promises that nothing, a password least of all, goes over a connection that
// is not TLS with a certificate that is trusted for the server's name. It keeps
// no e-mail, and leaves retries to its callers.
package mail

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/mail"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	gomail "github.com/wneessen/go-mail"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
)

// Timeout bounds the sending of one e-mail, from the moment when a connection is free for it.
const Timeout = 30 * time.Second

// The values of Config.Connections. The default is what Microsoft 365 allows a mailbox.
const (
	DefaultConnections = 3
	MaxConnections     = 32
)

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

	// OAuth, if it is in use, replaces Password and Token.
	OAuth        OAuthClient
	ClientSecret secret.String
	TokenCA      []byte // in PEM form: the CAs that are trusted for the token service, besides the system's

	Connections int // the most that are open at one time; 0: DefaultConnections
}

// A Sender sends. It may be used from any goroutine. The zero Sender has no mail server yet.
type Sender struct {
	// Domain returns this server's name, with which it greets the mail server. It may be nil. Set it before the Sender is used.
	Domain func() string

	current atomic.Pointer[relay]
	slots   slots // one for each connection

	sent, failed atomic.Uint64
}

// Ready reports whether s has a mail server. A nil Sender has none.
func (s *Sender) Ready() bool { return s != nil && s.current.Load() != nil }

// Use has s send as other does from now on, or not at all if other is not Ready.
func (s *Sender) Use(other *Sender) { s.use(other.current.Load()) }

func (s *Sender) use(r *relay) {
	s.current.Store(r)
	if r != nil {
		s.slots.resize(r.config.Connections)
	}
}

// Config returns what s sends with, or the zero Config.
func (s *Sender) Config() Config {
	if r := s.current.Load(); r != nil {
		return r.config
	}
	return Config{}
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
	if c.Connections <= 0 {
		c.Connections = DefaultConnections
	}
	r := &relay{config: c, host: host, port: port}
	if c.OAuth.UsesOAuth() {
		if mistakes := c.OAuth.Mistakes(); len(mistakes) > 0 {
			return nil, fmt.Errorf("mail server: %s", strings.Join(mistakes, "; "))
		}
		r.tokens = newTokenSource(c)
	}
	s := new(Sender)
	s.use(r)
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

// Deliver makes one attempt to send e to one address, as soon as a connection is free. An address that the mail
// server refuses for good is Invalid. If the mail server has refused the recipient or the message in any way, the error
// has a *gomail.SendError in its chain.
func (s *Sender) Deliver(ctx context.Context, to string, e Email) error {
	if !s.Ready() {
		return errNoServer
	}
	if err := s.deliverWith(ctx, s, to, e); err != nil {
		s.failed.Add(1)
		return err
	}
	s.sent.Add(1)
	return nil
}

// Try is Deliver with the settings of other. If both have the same mail server, it counts among the connections of s.
func (s *Sender) Try(ctx context.Context, other *Sender, to string, e Email) error {
	if other == s {
		return s.Deliver(ctx, to, e)
	}
	return s.deliverWith(ctx, other, to, e)
}

var (
	errNoServer = errs.E(errs.NotFound, "this server sends no e-mail")
	errBusy     = errs.E(errs.Unavailable, "all connections to the mail server are in use; it may be slow, or not answer")
)

func (s *Sender) deliverWith(ctx context.Context, settings *Sender, to string, e Email) error {
	connections := &s.slots
	if settings != s && settings.Config().Server != s.Config().Server {
		connections = &settings.slots
	}
	if connections.acquire(ctx) != nil {
		return errBusy
	}
	defer connections.release()
	r := settings.current.Load() // only now, since the settings may have been corrected during the wait
	if r == nil {
		return errNoServer
	}
	domain := ""
	if s.Domain != nil {
		domain = s.Domain()
	}
	return r.deliver(ctx, domain, to, e)
}

// Attempts returns how many calls of Deliver have succeeded and failed.
func (s *Sender) Attempts() (sent, failed uint64) { return s.sent.Load(), s.failed.Load() }

func compose(from, to string, e Email) (*gomail.Msg, error) {
	msg := gomail.NewMsg()
	if err := msg.From(from); err != nil {
		return nil, fmt.Errorf("write e-mail: %w", err)
	}
	if err := msg.To(to); err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the address cannot be used")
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
			return nil, fmt.Errorf("attach image: %w", err)
		}
	}
	for _, file := range e.Attachments {
		mediaType := gomail.WithFileContentType(gomail.ContentType(file.Type))
		if err := msg.AttachReader(file.Name, bytes.NewReader(file.Data), mediaType); err != nil {
			return nil, fmt.Errorf("attach file: %w", err)
		}
	}

	return msg, nil
}
