package artifact

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A world is the real service with one organisation, on a clock that tests move.
type world struct {
	*Service
	t             *testing.T
	dir           string // of the files
	admin         iam.Actor
	org           auth.OrgID
	now, restored time.Time
}

func newWorld(t *testing.T) *world {
	t.Helper()
	ctx := t.Context()
	base := registrytest.New(t)
	w := &world{t: t, dir: base.Dir + "/artifacts", now: time.Now(), admin: iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "tester"}, Admin: true}}
	db, log, ring := base.DB, base.Log, base.Ring
	blobs, err := blob.Open(w.dir, ring)
	require.OK(t, err)
	r := base.Registry
	alerts := alert.New(alert.Config{
		DB:           db,
		Ring:         ring,
		Access:       r.Access,
		Certificates: r.Certificates,
		Members:      r.Members,
		People:       r.People,
		Webhooks:     webhook.New(webhook.Guard{}, nil),
		Log:          log,
	}) // never run, so nothing is sent
	w.Service = New(Config{DB: db, Ring: ring,
		Access: r.Access, Devices: r.Devices, Orgs: r.Orgs, OrgLimits: r.Limits, Verifier: r.Verifier,
		Blobs: blobs, Alerts: alerts, Log: log,
		Now: func() time.Time { return w.now }, Restored: func(auth.OrgID) time.Time { return w.restored }})
	require.OK(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO person (id, name, admin, created_at) VALUES ('tester', 'Tester', FALSE, 1)`)
		return err
	}))
	w.org = w.newOrg()
	return w
}

func (w *world) newOrg() auth.OrgID {
	w.t.Helper()
	o, err := w.Orgs.CreateOrg(w.t.Context(), w.admin, records.Org{Name: "Test", Profile: records.ProfileIoT2})
	require.OK(w.t, err)
	return o.ID
}

func (w *world) refused(err error, want string) {
	w.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		w.t.Fatalf("got %v, want %q", err, want)
	}
}

// alerts checks how many alerts are open, and how many there are in all.
func (w *world) alerts(open, all int) {
	w.t.Helper()
	for state, want := range map[string]int{alert.Open: open, "": all} {
		got, err := w.Alerts.Alerts(w.t.Context(), w.admin, w.org, state, "", 100)
		require.OK(w.t, err)
		if len(got) != want {
			w.t.Fatalf("alerts in state %q: %+v, want %d", state, got, want)
		}
	}
}
