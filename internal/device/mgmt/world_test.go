package mgmt

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// TestMain runs every test on each of the stores.
func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// A world is a Service with everything real behind it, and an organisation with
// device "sensor:one".
type world struct {
	*Service
	dir    string
	db     *breakable
	engine *partition.Local
	stop   func() // what Run does; nil: it does not run
	audit  *audit.Log
	admin  iam.Actor
	org    auth.OrgID
	one    Name

	mu       sync.Mutex // guards now
	now      time.Time
	Registry *registry.Registry
}

func (w *world) time() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now
}

func (w *world) move(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(d)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refused(t testing.TB, what string, err error, code errs.Code) {
	t.Helper()
	if err == nil || errs.CodeOf(err) != code {
		t.Errorf("%s: %v, want code %d", what, err, code)
	}
}

// open opens the state in dir, as a start of the server does.
func (w *world) open(t *testing.T) {
	t.Helper()
	base := registrytest.Open(t, w.dir, registry.Config{Now: w.time})
	w.db = &breakable{DB: base.DB}
	w.audit = base.Audit
	r := base.Registry
	w.Registry = r
	var err error
	w.engine, err = partition.OpenLocal(t.Context(), base.EngineOptions())
	must(t, err)
	w.Service = New(Config{DB: w.db, Devices: r.Devices, Engine: w.engine, Log: base.Log, Now: w.time})
}

// run has the service send what is to be sent.
func (w *world) run() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { w.Run(ctx) })
	w.stop = func() {
		cancel()
		wg.Wait()
	}
}

func (w *world) close(t *testing.T) {
	if w.stop != nil {
		w.stop()
		w.stop = nil
	}
	if err := w.engine.Close(); err != nil {
		t.Error(err)
	}
}

// breakable is a database that can be told to fail.
type breakable struct {
	store.DB
	broken atomic.Bool
}

var errBroken = errors.New("the disk is gone")

func (b *breakable) View(ctx context.Context, fn func(*store.Tx) error) error {
	if b.broken.Load() {
		return errBroken
	}
	return b.DB.View(ctx, fn)
}

// Update fails where a commit would: after fn has done its work.
func (b *breakable) Update(ctx context.Context, fn func(*store.Tx) error) error {
	return b.DB.Update(ctx, func(tx *store.Tx) error {
		err := fn(tx)
		if err == nil && b.broken.Load() {
			err = errBroken
		}
		return err
	})
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{dir: t.TempDir(), now: time.Now(), admin: iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "tester"}, Admin: true}}
	w.open(t)
	t.Cleanup(func() { w.close(t) })
	must(t, w.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `INSERT INTO person (id, name, admin, created_at) VALUES ('tester', 'Tester', FALSE, 1)`)
		return err
	}))
	w.org = w.newOrg(t)
	w.one = w.device(t, "one")
	return w
}

func (w *world) newOrg(t *testing.T) auth.OrgID {
	t.Helper()
	o, err := w.Registry.Orgs.CreateOrg(t.Context(), w.admin, records.Org{Name: "Test", Profile: records.ProfileIoT2})
	must(t, err)
	_, err = w.Devices.CreateDeviceType(t.Context(), w.admin, records.DeviceType{Org: o.ID, ID: "sensor"})
	must(t, err)
	return o.ID
}

func (w *world) device(t *testing.T, id string) Name {
	t.Helper()
	_, _, err := w.Devices.CreateDevice(t.Context(), w.admin, records.Device{Org: w.org, Type: "sensor", ID: id})
	must(t, err)
	return Name{w.org, "sensor", id}
}

// reader returns an API key that may see the devices of one resource group.
func (w *world) reader(t *testing.T, role string, devices ...records.DeviceName) iam.Actor {
	t.Helper()
	_, err := w.Devices.CreateGroup(t.Context(), w.admin, records.Group{Org: w.org, ID: "group-" + role})
	must(t, err)
	must(t, w.Devices.ChangeGroupDevices(t.Context(), w.admin, w.org, "group-"+role, devices, nil))
	app, _, err := w.Registry.Applications.CreateApplication(t.Context(), w.admin, records.Application{Org: w.org, Name: role, Role: role, Limited: true, Groups: []string{"group-" + role}})
	must(t, err)
	return iam.Actor{Principal: auth.Principal{Org: w.org, Kind: auth.Application, ID: app.Key}}
}

// recorded returns how often an action is on the audit record.
func (w *world) recorded(t *testing.T, action string) int {
	t.Helper()
	all, _, err := w.audit.Search(t.Context(), audit.Scope{Org: w.org}, audit.Filter{Action: action}, audit.Page{Limit: 1000})
	must(t, err)
	return len(all)
}

// sends returns how often the device of a request was asked.
func (w *world) sends(t *testing.T, r Request) (n int) {
	t.Helper()
	must(t, w.DB.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return tx.QueryRowContext(t.Context(), `SELECT SUM(sends) FROM management_target WHERE org = $1 AND request = $2`, r.Org, r.ID).Scan(&n)
	}))
	return n
}

func eventually(t *testing.T, f func() bool) {
	t.Helper()
	for end := time.Now().Add(waiting); !f(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it does not happen")
		}
	}
}

// waiting returns how many devices are to be asked something.
func (w *world) waiting(t *testing.T) int {
	t.Helper()
	all, err := w.due(t.Context())
	must(t, err)
	return len(all)
}
