package cloudmqtt

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A fixture is the face on a real registry, with two organisations.
type fixture struct {
	handler   http.Handler
	registry  *registry.Registry
	db        store.DB
	log       *lockedBuffer
	ours      auth.OrgID
	theirs    auth.OrgID
	admin     string   // the session of an administrator
	restarted []string // what the broker was told
}

// A lockedBuffer collects the log.
type lockedBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// root is a part of KeepMQ itself, which may do everything.
var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

func start(t testing.TB) *fixture {
	t.Helper()
	ctx := context.Background()
	output := &lockedBuffer{}
	logger := slog.New(slog.NewTextHandler(output, nil))
	base := registrytest.Open(t, t.TempDir(), registry.Config{Log: logger})
	f := &fixture{db: base.DB, log: output, ours: "ours00", theirs: "theirs"}
	f.registry = base.Registry
	for _, id := range []auth.OrgID{f.ours, f.theirs} {
		_, err := f.registry.Orgs.CreateOrg(ctx, root, records.Org{ID: id, Profile: records.ProfilePlain})
		must(t, err)
	}
	first, err := f.registry.Bootstrap(ctx)
	must(t, err)
	token, _, err := f.registry.People.SignIn(ctx, first.CLICode, "192.0.2.1", "test")
	must(t, err)
	f.admin = token.Reveal()
	f.handler = New(Config{Registry: f.registry, Log: logger, Broker: func() string { return "mqtts://example.com:8883" },
		Connections: func(org auth.OrgID) []Connection {
			if org != f.ours {
				return nil
			}
			return []Connection{{User: "ann", Client: "phone", Address: "192.0.2.1", Protocol: "5.0"}}
		},
		Restart: func(_ context.Context, org auth.OrgID, reset bool) error {
			f.restarted = append(f.restarted, fmt.Sprint(org, " ", reset))
			return nil
		}})
	return f
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// key returns the word for a new API key of org that may do ps, and the key.
func (f *fixture) key(t testing.TB, org auth.OrgID, ps rbac.Set) (word, key string) {
	t.Helper()
	a, token, err := f.registry.Applications.CreateApplication(context.Background(), root, records.Application{Org: org, Role: rbac.Owner, Permissions: ps.Names()})
	must(t, err)
	return a.Key + "-" + token.Reveal(), a.Key
}

// An answer is what came back.
type answer struct {
	status int
	header http.Header
	body   string
}

// ask makes a request, with the word who as the password unless it is empty.
func (f *fixture) ask(t testing.TB, who, method, path, body string) answer {
	t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if who != "" {
		r.SetBasicAuth("", who)
	}
	return f.do(t, r)
}

func (f *fixture) do(t testing.TB, r *http.Request) answer {
	t.Helper()
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, r.WithContext(t.Context()))
	return answer{w.Code, w.Header(), strings.TrimSpace(w.Body.String())}
}

// is checks the status, and of a refusal that it says why.
func (a answer) is(t testing.TB, status int) answer {
	t.Helper()
	if a.status != status {
		t.Fatalf("got status %d, want %d: %s", a.status, status, a.body)
	}
	var no struct{ Error string }
	if status >= 400 && (json.Unmarshal([]byte(a.body), &no) != nil || no.Error == "") {
		t.Errorf("the refusal does not say why: %s", a.body)
	}
	return a
}

// says checks the body.
func (a answer) says(t testing.TB, want string) {
	t.Helper()
	if a.body != want {
		t.Errorf("got  %s\nwant %s", a.body, want)
	}
}
