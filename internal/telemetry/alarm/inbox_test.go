package alarm

import (
	"crypto/x509"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/chat/chattest"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// A note is a message as its reader sees it, whatever has carried it.
type note struct{ title, text string }

func (n note) saysCleared() bool { return strings.Contains(strings.ToLower(n.title), "cleared") }

// A shop is an office whose receivers can be away. Its HTTPS receiver takes ntfy's messages below /chat/, and webhooks below /hook/.
type shop struct {
	*office
	receiver string
	twilio   *chattest.Twilio

	mu       sync.Mutex // guards the fields below
	status   int        // of the receiver's answers; 0: it takes everything
	refusal  string     // their body
	refuses  string     // if set, only a body with this text gets the status
	requests int
	notes    map[string][]note // by path
}

func newShop(t testing.TB) *shop {
	s := &shop{office: newOffice(t), twilio: new(chattest.Twilio), notes: map[string][]note{}}
	mux := http.NewServeMux()
	mux.Handle("/2010-04-01/", s.twilio)
	mux.HandleFunc("/", s.receive)
	receiver := httptest.NewTLSServer(mux)
	t.Cleanup(receiver.Close)
	s.receiver = receiver.URL
	roots := x509.NewCertPool()
	roots.AddCert(receiver.Certificate())
	s.Alerts.Webhooks = webhook.New(webhook.Guard{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}, roots)
	return s
}

func (s *shop) receive(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		s.t.Error(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	if s.status != 0 && strings.Contains(string(body), s.refuses) {
		http.Error(w, s.refusal, s.status)
		return
	}
	n := note{text: string(body)}
	n.title, _ = new(mime.WordDecoder).DecodeHeader(r.Header.Get("X-Title")) // a webhook has none
	var p post
	if json.Unmarshal(body, &p) == nil {
		n.title = strings.Replace(p.Type, "resolved", "cleared", 1) + " " + p.Data.Alarm.Device
	}
	s.notes[r.URL.Path] = append(s.notes[r.URL.Path], n)
}

func (s *shop) answer(status int, body, onlyTo string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status, s.refusal, s.refuses = status, body, onlyTo
}

// away begins or ends an outage of the mail server and the receiver.
func (s *shop) away(away bool) {
	if away {
		s.answer(http.StatusServiceUnavailable, "", "")
		s.mails.Refuse("451 4.3.0 try again later")
		return
	}
	s.answer(0, "", "")
	s.mails.Refuse("")
}

// pointAt gives a contact a destination: an e-mail address, or a path of the receiver.
func (s *shop) pointAt(c *alert.Contact, destination string) {
	switch {
	case strings.Contains(destination, "@"):
		c.Format, c.Address = alert.Email, destination
	case strings.HasPrefix(destination, "/chat/"):
		c.Format, c.URL = "ntfy", s.receiver+destination
	default:
		c.URL = s.receiver + destination
	}
}

func (s *shop) add(name, destination string, c alert.Contact) {
	s.t.Helper()
	c.Org, c.Name = s.org, name
	s.pointAt(&c, destination)
	_, _, err := s.Alerts.CreateContact(s.t.Context(), s.admin, c)
	require.OK(s.t, err)
	s.confirm()
}

func (s *shop) set(name string, edit func(*alert.Contact)) {
	s.t.Helper()
	_, err := s.Alerts.UpdateContact(s.t.Context(), s.admin, s.org, name, edit)
	require.OK(s.t, err)
	s.confirm()
}

// confirm has all addresses agree.
func (s *shop) confirm() {
	s.exec(`UPDATE contact SET consent = ''`)
	s.exec(`DELETE FROM alert_delivery WHERE alert = 'consent'`)
	s.board(s.org).dispatcher.version.Add(1)
}

// run lets time go by, and sends what is due as often as the server looks for that.
func (s *shop) run(d time.Duration) {
	s.t.Helper()
	const poll = 5 * time.Second
	s.deliver()
	for range d / poll {
		s.wait(poll)
		s.deliver()
	}
}

// got returns the messages about alarms that a destination has received, without the invisible characters that keep them from being links.
func (s *shop) got(destination string) (all []note) {
	s.mu.Lock()
	all = slices.Clone(s.notes[destination])
	s.mu.Unlock()
	for _, l := range s.mails.All(destination) {
		all = append(all, note{l.Subject, l.Text})
	}
	for i, n := range all {
		all[i] = note{strings.ReplaceAll(n.title, "\u2060", ""), strings.ReplaceAll(n.text, "\u2060", "")}
	}
	return all
}

// wantTitles checks all that a destination has received, and returns the last.
func (s *shop) wantTitles(destination string, want ...string) (last note) {
	s.t.Helper()
	var titles []string
	for _, last = range s.got(destination) {
		titles = append(titles, last.title)
	}
	if !slices.Equal(titles, want) {
		s.t.Fatalf("%s got %q, want %q", destination, titles, want)
	}
	return last
}

func (s *shop) wantText(n note, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(n.text), " "), part) {
			s.t.Errorf("%q is missing from:\n%s", part, n.text)
		}
	}
}

func (s *shop) wantNoText(n note, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if strings.Contains(n.title+n.text, part) {
			s.t.Errorf("%q is in:\n%s\n%s", part, n.title, n.text)
		}
	}
}
