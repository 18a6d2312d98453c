package deviceapi

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A world is the handler over the real services.
type world struct {
	Config
	t        *testing.T
	handler  http.Handler
	registry *registry.Registry
	admin    iam.Actor
}

func newWorld(t *testing.T) *world {
	w := &world{t: t}
	ctx := t.Context()
	base := registrytest.New(t)
	db, log, ring := base.DB, base.Log, base.Ring
	blobs, err := blob.Open(base.Dir+"/artifacts", ring)
	require.OK(t, err)
	r := base.Registry
	first, err := r.Bootstrap(ctx)
	require.OK(t, err)
	w.registry = r
	w.admin = iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: first.Administrator.ID}, Admin: true}

	alerts := alert.New(alert.Config{DB: db, Ring: ring, Access: r.Access, Certificates: r.Certificates, Members: r.Members, People: r.People, Log: log})
	w.Config = Config{Verifier: r.Verifier, Log: log, Conn: func(*http.Request) net.Conn { return nil }}
	w.Presence = presence.New(presence.Config{DB: db, DeviceRegistry: r.Devices, Log: log, Now: time.Now})
	w.Artifacts = artifact.New(artifact.Config{DB: db, Ring: ring,
		Access: r.Access, Devices: r.Devices, Orgs: r.Orgs, OrgLimits: r.Limits, Verifier: r.Verifier,
		Blobs: blobs, Alerts: alerts, Log: log, InUse: rollout.InUse, Now: time.Now})
	w.Rollouts = rollout.New(rollout.Config{
		DB: db, Ring: ring, Devices: r.Devices, Alerts: alerts, Log: log, Now: time.Now,
		URL:      func() string { return "https://localhost" },
		Manage:   mgmt.New(mgmt.Config{DB: db, Devices: r.Devices, Log: log, Now: time.Now}),
		Presence: w.Presence,
	})
	w.handler = New(w.Config)
	return w
}

// A fleet is an organisation with the devices pump:a and pump:b, and the versions 1 and 2
// of the artifact fw. A rollout brings version 2 to pump:a.
type fleet struct {
	org     auth.OrgID
	tokens  map[string]string // by device ID
	rollout string
}

func content(org auth.OrgID, version string) string {
	return fmt.Sprintf("firmware %s of %s", version, org)
}

func (w *world) newFleet(name string) fleet {
	ctx := w.t.Context()
	org, err := w.registry.Orgs.CreateOrg(ctx, w.admin, records.Org{Name: name, Profile: records.ProfileIoT2})
	require.OK(w.t, err)
	f := fleet{org: org.ID, tokens: map[string]string{}}
	_, err = w.registry.Devices.CreateDeviceType(ctx, w.admin, records.DeviceType{Org: f.org, ID: "pump"})
	require.OK(w.t, err)
	for _, id := range []string{"a", "b"} {
		_, token, err := w.registry.Devices.CreateDevice(ctx, w.admin, records.Device{Org: f.org, Type: "pump", ID: id})
		require.OK(w.t, err)
		f.tokens[id] = token.Reveal()
	}
	for _, version := range []string{"1", "2"} {
		file := content(f.org, version)
		x := artifact.Artifact{Org: f.org, Name: "fw", Version: version, Size: int64(len(file)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(file)))}
		_, err := w.Artifacts.Push(ctx, w.admin, x, strings.NewReader(file))
		require.OK(w.t, err)
	}
	started, err := w.Rollouts.Start(ctx, w.admin, f.org, rollout.Plan{Artifact: "fw@2", Devices: []string{"pump:a"}})
	require.OK(w.t, err)
	f.rollout = started.ID
	return f
}

// expect sends a request such as "GET /path", checks the status and a part of the answer, and returns it.
func (w *world) expect(authorization, request, body string, status int, part string) *httptest.ResponseRecorder {
	w.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(w.t.Context(), method, "https://keepmq.example"+path, strings.NewReader(body))
	r.Header.Set("Authorization", authorization)
	answer := httptest.NewRecorder()
	w.handler.ServeHTTP(answer, r)
	if answer.Code != status || !strings.Contains(answer.Body.String(), part) {
		w.t.Fatalf("%s: got %d %s, want %d with %q", request, answer.Code, answer.Body, status, part)
	}
	return answer
}

// expectRunning checks which version the rollout believes its device to run.
func (w *world) expectRunning(f fleet, version string) {
	w.t.Helper()
	targets, _, err := w.Rollouts.Targets(w.t.Context(), w.admin, f.org, f.rollout, "", iam.Page{Limit: 10})
	require.OK(w.t, err)
	if len(targets) != 1 || targets[0].Runs != version {
		w.t.Errorf("the rollout has %+v, want one device that runs %q", targets, version)
	}
}
