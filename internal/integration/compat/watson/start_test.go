package watson

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A fixture is the face on a real registry, with two organisations.
type fixture struct {
	handler  http.Handler
	registry *registry.Registry
	presence *presence.Service
	manage   *mgmt.Service
	twin     *twin.Service
	outlet   *forwarding.Service
	db       store.DB
	log      *lockedBuffer
	ours     auth.OrgID
	theirs   auth.OrgID
	notReady error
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
	db, ring := base.DB, base.Ring
	f := &fixture{db: db, log: output, ours: "ours00", theirs: "theirs"}
	f.registry = base.Registry
	for _, id := range []auth.OrgID{f.ours, f.theirs} {
		_, err := f.registry.Orgs.CreateOrg(ctx, root, records.Org{ID: id, Name: "Organisation " + string(id)})
		must(t, err)
	}
	f.presence = presence.New(presence.Config{DB: db, DeviceRegistry: f.registry.Devices, Log: logger})
	e := base.OpenEngine(t)
	f.manage = mgmt.New(mgmt.Config{DB: db, Devices: f.registry.Devices, Engine: e, Log: logger})
	f.twin = twin.New(twin.Config{DB: db, Devices: f.registry.Devices, Engine: e, Ring: ring, Log: logger})
	runner := delivery.New(delivery.Config{DB: db, Engine: e, Ring: ring, Log: logger})
	f.outlet = forwarding.New(forwarding.Config{DB: db, Devices: f.registry.Devices, Runner: runner, Ring: ring, Web: safehttp.New(http.DefaultClient), CheckURL: webhook.Guard{}.CheckURL, Log: logger})
	running, stop := context.WithCancel(ctx)
	var run sync.WaitGroup
	run.Go(func() { runner.Run(running) })
	t.Cleanup(func() { // before the engine is closed
		stop()
		run.Wait()
	})
	f.handler = New(Config{Outlet: f.outlet, Registry: f.registry, Manage: f.manage, Presence: f.presence,
		Latest: lastevent.New(lastevent.Config{DB: db, Devices: f.registry.Devices, Engine: e, Ring: ring, Log: logger}),
		Twin:   f.twin, Log: logger, Domain: "example.com", Ready: func(context.Context) error { return f.notReady }})
	return f
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A key is an API key and its token.
type key struct{ key, token string }

var nobody = key{}

// key returns a new API key of org that may do ps.
func (f *fixture) key(t testing.TB, org auth.OrgID, ps rbac.Set) key {
	t.Helper()
	a, token, err := f.registry.Applications.CreateApplication(context.Background(), root, records.Application{Org: org, Role: rbac.Owner, Permissions: ps.Names()})
	must(t, err)
	return key{a.Key, token.Reveal()}
}

// An answer is what came back.
type answer struct {
	status int
	header http.Header
	body   string
}

// ask makes a request below the base. A string is sent as it is, anything else as JSON.
func (f *fixture) ask(t testing.TB, who key, method, path string, in any) answer {
	t.Helper()
	var body io.Reader = http.NoBody
	switch in := in.(type) {
	case nil:
	case string:
		body = strings.NewReader(in)
	default:
		b, err := json.Marshal(in)
		must(t, err)
		body = bytes.NewReader(b)
	}
	r := httptest.NewRequest(method, base+path, body)
	r.Header.Set("Content-Type", "application/json") // as the SDKs do, also without a body
	if who != nobody {
		r.SetBasicAuth(who.key, who.token)
	}
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, r.WithContext(t.Context()))
	return answer{w.Code, w.Header(), w.Body.String()}
}

// is checks the status. A refusal must have the envelope that SDKs read.
func (a answer) is(t testing.TB, status int) answer {
	t.Helper()
	if a.status != status {
		t.Fatalf("got status %d, want %d: %s", a.status, status, a.body)
	}
	if status < 400 {
		return a
	}
	var r refusal
	a.into(t, &r)
	if r.Exception.ID == "" || r.Exception.Properties == nil || !strings.HasPrefix(r.Message, r.Exception.ID+": ") || status == 400 && len(r.Violations) != 1 {
		t.Errorf("the refusal is not complete: %s", a.body)
	}
	return a
}

func (a answer) into(t testing.TB, out any) {
	t.Helper()
	if err := json.Unmarshal([]byte(a.body), out); err != nil {
		t.Fatalf("decode %s: %v", a.body, err)
	}
}
