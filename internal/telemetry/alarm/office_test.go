package alarm

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/chat/chattest"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

// An office is a world whose contacts are reached through a mail server and an HTTPS receiver.
// It has the rule R, which is met above 8, and begins on a Monday at 00:00 UTC.
type office struct {
	*world
	mails *mailbox.Server
	url   string
	pager *chattest.PagerDuty

	mu    sync.Mutex // guards posts
	posts []post
	seen  map[string]int // e-mails, by address
}

type post struct {
	to   string
	Type string
	Data struct{ Alarm alert.AlarmNotice }
}

func newOffice(t testing.TB) *office {
	o := &office{world: newWorld(t, records.ProfileIoT2), mails: mailbox.New(t, mailbox.Options{}), pager: new(chattest.PagerDuty), seen: map[string]int{}}
	mux := http.NewServeMux()
	mux.Handle("/v2/", o.pager)
	mux.HandleFunc("/to/{name}", func(_ http.ResponseWriter, r *http.Request) {
		p := post{to: r.PathValue("name")}
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
			t.Error(err)
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.posts = append(o.posts, p)
	})
	receiver := httptest.NewTLSServer(mux)
	t.Cleanup(receiver.Close)
	o.url = receiver.URL
	roots := x509.NewCertPool()
	roots.AddCert(receiver.Certificate())
	c := o.Alerts.Config
	c.Webhooks = webhook.New(webhook.Guard{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}, roots)
	c.Mail = require.Value(mail.New(mail.Config{Server: o.mails.Addr, From: "keepmq@example.org", Roots: o.mails.Roots}))
	c.Server, c.Now = func() string { return "https://mq.example.org" }, func() time.Time { return o.now() }
	o.Alerts = alert.New(c)
	const week = 7 * 24 * time.Hour
	o.restart(o.now().Truncate(week).Add(week).Sub(o.now()).Seconds())
	o.exec(`UPDATE org SET name = 'Frost'`)
	o.create(Rule{Above: new(8.0)})
	return o
}

func (o *office) exec(query string, args ...any) {
	o.t.Helper()
	ctx := store.ForAll(o.t.Context())
	require.OK(o.t, o.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, query, args...) }))
}

// contact adds a webhook to the receiver.
func (o *office) contact(name string, c alert.Contact) {
	o.t.Helper()
	c.Org, c.Name, c.URL = o.org, name, cmp.Or(c.URL, o.url+"/to/"+name)
	_, _, err := o.Alerts.CreateContact(o.t.Context(), o.admin, c)
	require.OK(o.t, err)
}

// customer adds a member who is limited to a group of her name, and subscribes her.
func (o *office) customer(name, role, often string, sources ...string) iam.Actor {
	o.t.Helper()
	o.group(name, sources...)
	o.exec(`INSERT INTO person (id, name, admin, email, confirmed, created_at) VALUES ($1, $1, FALSE, $2, TRUE, 1)`, name, name+"@example.com")
	o.exec(`INSERT INTO member (org, person, role, limited, created_at) VALUES ($1, $2, $3, TRUE, 1)`, o.org, name, role)
	o.exec(`INSERT INTO resource_group_holder (org, kind, holder, group_id) VALUES ($1, $2, $3, $3)`, o.org, int(auth.Person), name)
	a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: name}}
	require.OK(o.t, o.Alerts.Choose(o.t.Context(), a, alert.Choice{Org: o.org, Severity: alert.Low, Often: often}))
	return a
}

// fridges registers more devices.
func (o *office) fridges(n int) (sources []string) {
	for i := range n {
		sources = append(sources, fmt.Sprintf("fridge:f%06d", i))
	}
	o.exec(`WITH RECURSIVE n(i) AS (SELECT 1000000 UNION ALL SELECT i + 1 FROM n WHERE i < 999999 + $2)
		INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
		SELECT $1, 'fridge', 'f' || substr(CAST(i AS TEXT), 2), CAST(i AS TEXT), 'Device', $3, 1, 1 FROM n`, o.org, n, []byte{0})
	return sources
}

func (o *office) sendEach(sources []string, value float64) {
	o.second += 0.125
	for some := range slices.Chunk(sources, 1000) {
		var batch []tsdb.Reading
		for _, source := range some {
			batch = append(batch, named(source, "celsius", untimed(o.second, value))...)
		}
		o.record(batch)
	}
}

func (o *office) wait(d time.Duration) {
	o.t.Helper()
	o.second += d.Seconds() - 1
	o.pass(1)
}

func (o *office) mute(a iam.Actor, m Mute, length time.Duration) Mute {
	o.t.Helper()
	m.Until = o.now().Add(length)
	if m.Source == "" {
		o.exec(`UPDATE resource_group SET created_at = 1`) // the registry has the real clock
	}
	m, err := o.Mute(o.t.Context(), a, o.org, m)
	require.OK(o.t, err)
	return m
}

// deliver attempts everything that is due.
func (o *office) deliver() {
	o.t.Helper()
	for more := true; more; {
		var err error
		more, err = o.Alerts.SendDue(o.t.Context())
		require.OK(o.t, err)
	}
}

// wantPosts checks what has arrived since the last call, in any order, as in "cook opened fridge:a" or "cook resolved 30".
func (o *office) wantPosts(want ...string) []post {
	o.t.Helper()
	o.deliver()
	o.mu.Lock()
	defer o.mu.Unlock()
	posts := o.posts
	o.posts = nil
	var got []string
	for _, p := range posts {
		n := p.Data.Alarm
		got = append(got, p.to+" "+strings.TrimPrefix(p.Type, "alert.")+" "+cmp.Or(n.Device, strconv.FormatInt(n.Count, 10)))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		o.t.Fatalf("at %v the receiver got %q, want %q", o.now().UTC(), got, want)
	}
	return posts
}

// wantMails checks the subjects that a customer has got since the last call.
func (o *office) wantMails(name string, want ...string) []mailbox.Letter {
	o.t.Helper()
	o.deliver()
	letters := o.mails.All(name + "@example.com")[o.seen[name]:]
	o.seen[name] += len(letters)
	var got []string
	for _, l := range letters {
		got = append(got, l.Subject)
	}
	if !slices.Equal(got, want) {
		o.t.Fatalf("%s got %q, want %q", name, got, want)
	}
	return letters
}

func (o *office) wantCode(err error, code errs.Code) {
	o.t.Helper()
	if err == nil || errs.CodeOf(err) != code {
		o.t.Fatalf("got %v, want the code %v", err, code)
	}
}
