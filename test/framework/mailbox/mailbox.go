// Package mailbox is an SMTP server for tests (RFC 5321), over TLS on loopback, with
// as much of the protocol as a client needs to hand in e-mails. It keeps them, takes
// them apart, and refuses what it is told to.
package mailbox

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// A Letter is an e-mail as its reader sees it.
type Letter struct {
	To, Subject string
	Text, HTML  string
	Header      mail.Header
	Images      map[string][]byte // inline attachments, by Content-ID
	Files       map[string][]byte // other attachments, by name
}

var (
	link = regexp.MustCompile(`https://\S+`)
	code = regexp.MustCompile(`(?m)^ +([A-Z2-9]{4}-[A-Z2-9]{4})$`)
)

// Links returns the links in the text.
func (l Letter) Links() []string { return link.FindAllString(l.Text, -1) }

// Path returns the path of the link that begins with prefix, or "".
func (l Letter) Path(prefix string) string {
	for _, s := range l.Links() {
		if _, path, _ := strings.Cut(strings.TrimPrefix(s, "https://"), "/"); strings.HasPrefix("/"+path, prefix) {
			return "/" + path
		}
	}
	return ""
}

// Code returns the code that is to be typed, or "".
func (l Letter) Code() string {
	if m := code.FindStringSubmatch(l.Text); m != nil {
		return m[1]
	}
	return ""
}

// Options say how a Server is.
type Options struct {
	Implicit bool   // TLS from the first byte
	Plain    bool   // it offers no STARTTLS
	Dir      string // where each letter is written as a JSON file, for other programs; empty: nowhere
}

// A Server takes e-mails.
type Server struct {
	Addr  string
	Roots *x509.CertPool // who vouches for its certificate

	options Options
	tls     *tls.Config
	cert    *x509.Certificate

	mu      sync.Mutex // guards the fields below
	letters []Letter
	clear   []string
	logins  []string
	refuse  string
	tokens  *TokenService // nil: any login is accepted
}

// New starts a server, which ends with the test.
func New(t testing.TB, o Options) *Server {
	t.Helper()
	web := httptest.NewTLSServer(nil) // for its certificate
	t.Cleanup(web.Close)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Addr: l.Addr().String(), Roots: x509.NewCertPool(), options: o, cert: web.Certificate(),
		tls: &tls.Config{Certificates: web.TLS.Certificates, MinVersion: tls.VersionTLS12}}
	s.Roots.AddCert(s.cert)
	var all sync.WaitGroup
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() { s.talk(t, c) })
		}
	})
	t.Cleanup(func() { l.Close(); all.Wait() })
	return s
}

// CA writes who vouches for the server's certificate to a file, and returns its name.
func (s *Server) CA(t testing.TB) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "mail-ca.pem")
	if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.cert.Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Config writes a configuration file of a KeepMQ that sends its e-mails to s, and returns
// its name.
func (s *Server) Config(t testing.TB) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "keepmq.yaml")
	text := "alerts:\n  mail:\n    server: " + s.Addr + "\n    from: keepmq@example.org\n    ca: " + s.CA(t) + "\n"
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Refuse has every address refused with an answer, as "550 5.1.1 no such user"; "": none.
func (s *Server) Refuse(answer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = answer
}

// Clear returns what clients said before TLS, and Logins with what they signed in.
func (s *Server) Clear() []string  { return s.copy(&s.clear) }
func (s *Server) Logins() []string { return s.copy(&s.logins) }

func (s *Server) copy(what *[]string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), *what...)
}

// All returns the letters that came for an address; "": for all.
func (s *Server) All(to string) (all []Letter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.letters {
		if to == "" || l.To == to {
			all = append(all, l)
		}
	}
	return all
}

// Next waits for the letter to an address that comes after the first n.
func (s *Server) Next(t testing.TB, to string, n int) Letter {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if all := s.All(to); len(all) > n {
			return all[n]
		}
	}
	t.Fatalf("no letter %d to %s has come", n+1, to)
	return Letter{}
}

func (s *Server) talk(t testing.TB, c net.Conn) {
	defer func() { c.Close() }()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	secure := s.options.Implicit
	if secure {
		c = tls.Server(c, s.tls)
	}
	tp := textproto.NewConn(c)
	say := func(format string, a ...any) { _ = tp.PrintfLine(format, a...) }
	say("220 test ESMTP")
	for {
		line, err := tp.ReadLine()
		if err != nil {
			return
		}
		s.mu.Lock()
		refuse, tokens := s.refuse, s.tokens
		if !secure {
			s.clear = append(s.clear, line)
		}
		s.mu.Unlock()
		switch verb, rest, _ := strings.Cut(line, " "); strings.ToUpper(verb) {
		case "EHLO":
			say("250-test")
			if !secure && !s.options.Plain {
				say("250-STARTTLS")
			}
			say("250 AUTH PLAIN XOAUTH2")
		case "STARTTLS":
			say("220 go on")
			c, secure = tls.Server(c, s.tls), true
			tp = textproto.NewConn(c)
		case "AUTH":
			_, response, _ := strings.Cut(rest, " ")
			b, _ := base64.StdEncoding.DecodeString(response)
			s.mu.Lock()
			s.logins = append(s.logins, string(b))
			s.mu.Unlock()
			if tokens != nil && !tokens.accepts(string(b)) {
				say("535 5.7.3 not accepted: %q", b)
			} else {
				say("235 welcome")
			}
		case "RCPT":
			if refuse != "" {
				say("%s", refuse)
			} else {
				say("250 ok")
			}
		case "DATA":
			say("354 go on")
			b, err := tp.ReadDotBytes()
			if err != nil {
				return
			}
			if err := s.keep(b); err != nil {
				t.Errorf("a letter that cannot be read: %v", err)
			}
			say("250 taken")
		case "QUIT":
			say("221 bye")
			return
		default:
			say("250 ok")
		}
	}
}

func (s *Server) keep(raw []byte) error {
	l, err := read(raw)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.letters = append(s.letters, l)
	if s.options.Dir == "" {
		return nil
	}
	b, err := json.Marshal(map[string]any{"to": l.To, "subject": l.Subject, "text": l.Text, "html": l.HTML, "links": l.Links(), "code": l.Code()})
	if err != nil {
		return err
	}
	name := filepath.Join(s.options.Dir, fmt.Sprintf("%04d.json", len(s.letters)))
	if err := os.WriteFile(name+".part", b, 0o600); err != nil {
		return err
	}
	return os.Rename(name+".part", name) // whoever looks finds it whole
}

// read takes an e-mail apart with the standard library.
func read(raw []byte) (l Letter, err error) {
	m, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		return l, err
	}
	l.Header = m.Header
	if l.Subject, err = new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); err != nil {
		return l, err
	}
	l.To = strings.Trim(m.Header.Get("To"), "<>")
	l.Images, l.Files = map[string][]byte{}, map[string][]byte{}
	err = l.readPart(m.Header, m.Body)
	return l, err
}

// readPart adds a MIME part to l, with the parts within it.
func (l *Letter) readPart(header mail.Header, body io.Reader) error {
	kind, params, err := mime.ParseMediaType(header.Get("Content-Type"))
	if err != nil {
		return err
	}
	if strings.HasPrefix(kind, "multipart/") {
		return l.readParts(multipart.NewReader(body, params["boundary"]))
	}
	if strings.HasPrefix(kind, "image/") {
		l.Images[header.Get("Content-ID")], err = io.ReadAll(base64.NewDecoder(base64.StdEncoding, body))
		return err
	}
	if how, file, _ := mime.ParseMediaType(header.Get("Content-Disposition")); how == "attachment" {
		l.Files[file["filename"]], err = io.ReadAll(base64.NewDecoder(base64.StdEncoding, body))
		return err
	}
	b, err := io.ReadAll(quotedprintable.NewReader(body))
	if err != nil {
		return err
	}
	text := strings.ReplaceAll(string(b), "\r\n", "\n")
	if kind == "text/html" {
		l.HTML = text
	} else {
		l.Text = text
	}
	return nil
}

func (l *Letter) readParts(parts *multipart.Reader) error {
	for {
		p, err := parts.NextRawPart()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := l.readPart(mail.Header(p.Header), p); err != nil {
			return err
		}
	}
}
