package mail

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func sender(t *testing.T, s *mailbox.Server, implicit bool) *Sender {
	t.Helper()
	m, err := New(Config{Server: s.Addr, Implicit: implicit, Username: "keepmq", Password: secret.New("pa55word"),
		From: "keepmq@example.com", Roots: s.Roots})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

var message = Email{ID: "d-1", Subject: "Alert", Text: "20 sign-ins failed & more for person:<script>",
	HTML: "person:&lt;script&gt;", At: time.Unix(1_700_000_000, 0)}

func TestSend(t *testing.T) {
	for name, implicit := range map[string]bool{"STARTTLS": false, "implicit": true} {
		t.Run(name, func(t *testing.T) {
			s := mailbox.New(t, mailbox.Options{Implicit: implicit})
			if err := sender(t, s, implicit).Deliver(t.Context(), "ops@example.com", message); err != nil {
				t.Fatal(err)
			}
			got, logins := s.All(""), s.Logins()
			if len(got) != 1 || len(logins) != 1 || logins[0] != "\x00keepmq\x00pa55word" {
				t.Fatalf("%d e-mails, logins %q", len(got), logins)
			}
			for _, line := range s.Clear() {
				if !strings.HasPrefix(line, "EHLO") && line != "STARTTLS" {
					t.Errorf("in clear: %q", line)
				}
			}
			if got[0].To != "ops@example.com" || got[0].Header.Get("Message-Id") != "<d-1@keepmq.invalid>" {
				t.Errorf("headers: %v", got[0].Header)
			}
			if h := got[0].HTML; !strings.Contains(h, "person:&lt;script&gt;") {
				t.Errorf("HTML: %s", h)
			}
			if p := got[0].Text; !strings.Contains(p, "20 sign-ins failed & more") || !strings.Contains(p, "person:<script>") {
				t.Errorf("text: %s", p)
			}
		})
	}
}

// Without TLS, or with a certificate nobody vouches for, nothing is said.
func TestNothingInClear(t *testing.T) {
	plain := mailbox.New(t, mailbox.Options{Plain: true})
	if err := sender(t, plain, false).Deliver(t.Context(), "ops@example.com", message); err == nil {
		t.Error("sent without TLS")
	}
	trusted := mailbox.New(t, mailbox.Options{})
	other := sender(t, trusted, false)
	other.current.Load().config.Roots = x509.NewCertPool()
	if err := other.Deliver(t.Context(), "ops@example.com", message); err == nil {
		t.Error("sent to a server that is not trusted")
	}
	for _, s := range []*mailbox.Server{plain, trusted} {
		if got, logins := s.All(""), s.Logins(); len(got) != 0 || len(logins) != 0 {
			t.Errorf("the server got %d e-mails and %q", len(got), logins)
		}
	}
}

func TestCheckAddress(t *testing.T) {
	for _, bad := range []string{"", "a", "a@", "A <a@example.com>", "a@example.com\r\nBcc: b@example.com", "a@example.com, b@example.com", "ä@example.com",
		strings.Repeat("a", 250) + "@b.example"} {
		if CheckAddress(bad) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
	if err := CheckAddress("ops+1@example.com"); err != nil {
		t.Error(err)
	}
}
