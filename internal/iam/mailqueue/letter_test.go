package mailqueue

import (
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

// TestMain runs every test on each of the stores.
func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A clock is the time, which tests move.
type clock struct {
	mu  sync.Mutex // guards now
	now time.Time
}

func (c *clock) time() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) move(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// open opens the post of what is in dir, as a start of the server does.
func open(t *testing.T, dir string, s *mailbox.Server, c *clock) *Post {
	t.Helper()
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(t.Context(), dir, db)
	must(t, err)
	sender, err := mail.New(mail.Config{Server: s.Addr, From: "keepmq@example.org", Roots: s.Roots})
	must(t, err)
	return New(Config{DB: db, Ring: ring, Mail: sender, Log: slog.New(slog.NewTextHandler(io.Discard, nil)), Now: c.time,
		Server: func() string { return "https://mq.example.org" }})
}

func queue(t *testing.T, p *Post, l Letter) {
	t.Helper()
	must(t, p.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := p.Queue(t.Context(), tx, l)
		return err
	}))
}

func sent(t *testing.T, p *Post) []Sent {
	t.Helper()
	all, err := All(t.Context(), p.DB, "", "", 100)
	must(t, err)
	return all
}

func due(t *testing.T, p *Post) int {
	t.Helper()
	n, err := p.outbox.SendDue(t.Context())
	must(t, err)
	return n
}

// A letter outlives a restart, is sealed while it waits, and says nothing any more once
// it was sent.
func TestLetterIsKept(t *testing.T) {
	s, dir, c := mailbox.New(t, mailbox.Options{}), t.TempDir(), &clock{now: time.Now()}
	p := open(t, dir, s, c)
	s.Refuse("451 later")
	queue(t, p, Letter{Person: "ann", Kind: "password", To: "ann@example.com", Until: c.time().Add(time.Hour), Content: Content{
		Subject: "Möre", Text: []string{"1 < 2"}, Facts: []Fact{{"With", Said("<script>x</script>")}}, Code: "ABCD-EFGH",
		Button: "Go on", Link: "/reset/s3cret", After: []string{"Bye."}}})
	if n := due(t, p); n != 1 {
		t.Fatalf("%d attempts", n)
	}
	if all := sent(t, p); len(all) != 1 || all[0].State != Waiting || all[0].Error == "" || strings.Contains(string(all[0].body), "s3cret") {
		t.Fatalf("%+v", all)
	}
	if due(t, p) != 0 {
		t.Error("tried again at once")
	}
	must(t, p.DB.Close())
	p = open(t, dir, s, c)
	s.Refuse("")
	c.move(pauses[0])
	due(t, p)
	l := s.Next(t, "ann@example.com", 0)
	if l.Subject != "Möre" || l.Code() != "ABCD-EFGH" || l.Path("/reset/") != "/reset/s3cret" || !strings.Contains(l.Text, "1 < 2") {
		t.Errorf("%+v", l)
	}
	if !strings.Contains(l.HTML, "1 &lt; 2") || strings.Contains(l.HTML, "<script>") || !strings.Contains(l.HTML, `href="https://mq.example.org/reset/s3cret"`) {
		t.Errorf("%s", l.HTML)
	}
	if all := sent(t, p); all[0].State != Delivered || len(all[0].body) != 0 || all[0].Attempts != 2 {
		t.Errorf("%+v", all)
	}
	c.move(keep + time.Hour)
	must(t, p.tidy(t.Context(), c.time()))
	if len(sent(t, p)) != 0 {
		t.Error("it is kept for ever")
	}
}

func TestNobodyWaitsLongForARetry(t *testing.T) {
	if longest := slices.Max(pauses); longest > 3*time.Minute {
		t.Errorf("a letter may wait %v after the mail server is back", longest)
	}
}

// What nobody has a use for any more is not sent, and an address that is refused for
// good is not tried again.
func TestLetterIsGivenUp(t *testing.T) {
	s, c := mailbox.New(t, mailbox.Options{}), &clock{now: time.Now()}
	p := open(t, t.TempDir(), s, c)
	l := Letter{Kind: "x", To: "ann@example.com", Until: c.time().Add(time.Minute)}
	s.Refuse("550 5.1.1 no such user")
	queue(t, p, l)
	due(t, p)
	if all := sent(t, p); all[0].State != Failed || all[0].Attempts != 1 || !strings.Contains(all[0].Error, "refuses") || len(all[0].body) != 0 {
		t.Errorf("%+v", all)
	}
	s.Refuse("")
	queue(t, p, l)
	c.move(time.Hour)
	due(t, p)
	if all := sent(t, p); all[0].State != Failed || !strings.Contains(all[0].Error, "in time") {
		t.Errorf("%+v", all)
	}
	s.Refuse("451 later")
	l.Until = c.time().Add(time.Hour)
	queue(t, p, l)
	for range 20 {
		due(t, p)
		c.move(10 * time.Minute)
	}
	if all := sent(t, p); all[0].State != Failed || all[0].Attempts < 4 {
		t.Errorf("%+v", all)
	}
	if n := len(s.All("")); n != 0 {
		t.Errorf("%d letters were sent", n)
	}
}

func TestSaid(t *testing.T) {
	for in, want := range map[string]string{
		"Ann":                          "Ann",
		" a\r\nBcc: x ":                "a??Bcc:\u2060 x",
		"山田\u3000می\u200cشود":          "山田\u3000می\u200cشود",
		"evil.example":                 "evil.\u2060example",
		"\u202egnp.exe":                "?gnp.\u2060exe",
		strings.Repeat("x", maxSaid+5): strings.Repeat("x", maxSaid) + "…",
	} {
		if got := Said(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

// A letter whose end cannot be stored comes again, later and as the same e-mail. If
// nothing can be stored, nothing is sent.
func TestLetterComesAgain(t *testing.T) {
	s, c := mailbox.New(t, mailbox.Options{}), &clock{now: time.Now()}
	p := open(t, t.TempDir(), s, c)
	queue(t, p, Letter{Kind: "x", To: "ann@example.com", Until: c.time().Add(time.Hour)})
	dbtest.Break(t, p.DB, "BEFORE UPDATE ON letter")
	fails := func(sent int) {
		t.Helper()
		if _, err := p.outbox.SendDue(t.Context()); err == nil {
			t.Error("a store that fails is no failure")
		}
		if n := len(s.All("")); n != sent {
			t.Errorf("%d letters were sent, want %d", n, sent)
		}
		dbtest.Mend(t, p.DB)
	}
	fails(0)
	dbtest.Break(t, p.DB, "BEFORE UPDATE ON letter WHEN NEW.state = 'delivered'")
	fails(1)
	if due(t, p) != 0 {
		t.Error("again at once")
	}
	c.move(pauses[0])
	due(t, p)
	got := s.All("ann@example.com")
	if len(got) != 2 || got[0].Header.Get("Message-Id") != got[1].Header.Get("Message-Id") {
		t.Errorf("%d letters", len(got))
	}
	if due(t, p) != 0 {
		t.Error("and again")
	}
}
