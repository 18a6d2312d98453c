package iamtest

import (
	"crypto/x509"
	"log/slog"
	"math"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// A World is a registry with real dependencies, in a temporary folder.
type World struct {
	*registry.Registry
	Dir   string
	DB    *Breakable
	File  store.DB // the database behind DB, which never fails on purpose
	Ring  *keyring.Ring
	CA    *ca.CA
	Log   *LockedBuffer
	Clock *Clock
	Admin iam.Actor // an administrator of the server

	// ListMissing is the registry's Config.ListMissing, which a test may replace.
	ListMissing func(authorities.MissingList)
}

// NewWorld returns a World in a new folder, without organisations.
func NewWorld(t testing.TB) *World {
	t.Helper()
	dir := t.TempDir()
	ctx := t.Context()
	file := dbtest.Open(t, dir)
	var err error
	w := &World{Dir: dir, DB: &Breakable{DB: file}, File: file, Log: &LockedBuffer{}, Clock: &Clock{},
		Admin: iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "tester"}, Admin: true, Address: "192.0.2.1:5"}}
	require.OK(t, file.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO person (id, name, admin, created_at) VALUES ('tester', 'Tester', FALSE, 1) ON CONFLICT (id) DO NOTHING`)
		return err
	}))
	w.Ring, err = keyring.Open(ctx, dir, file)
	require.OK(t, err)
	w.CA, err = ca.Open(ctx, file, w.Ring)
	require.OK(t, err)
	w.ListMissing = func(authorities.MissingList) {}
	w.Registry = registry.New(registry.Config{
		DB: w.DB, Ring: w.Ring, Issuer: w.CA, Now: w.Clock.Now,
		Domain: "example.org", Names: []string{"own.example.net"},
		LoginServices: logintest.Config(),
		ListMissing:   func(m authorities.MissingList) { w.ListMissing(m) },
		Log:           slog.New(slog.NewTextHandler(w.Log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	return w
}

// Exec runs a statement on the store.
func (w *World) Exec(t testing.TB, query string) error {
	t.Helper()
	return w.DB.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), query)
		return err
	})
}

// NewPerson makes a person who is a member of nothing.
func (w *World) NewPerson(t testing.TB, id string) iam.Actor {
	t.Helper()
	require.OK(t, w.DB.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `INSERT INTO person (id, name, admin, created_at) VALUES ($1, $1, FALSE, 1)`, id)
		return err
	}))
	return iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: id}}
}

// Join makes a person a member of org.
func (w *World) Join(t testing.TB, org auth.OrgID, person, role string) iam.Actor {
	t.Helper()
	require.OK(t, w.DB.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return members.Insert(t.Context(), tx, records.Member{Org: org, Person: person, Role: role, Created: w.Core().Now()})
	}))
	return iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: person}}
}

// NewOrg creates an organisation with a profile.
func (w *World) NewOrg(t testing.TB, profile string) auth.OrgID {
	t.Helper()
	o, err := w.Orgs.CreateOrg(t.Context(), w.Admin, records.Org{Name: "Test", Profile: profile})
	require.OK(t, err)
	return o.ID
}

// NewType creates a device type.
func (w *World) NewType(t testing.TB, org auth.OrgID, id, class string) {
	t.Helper()
	_, err := w.Devices.CreateDeviceType(t.Context(), w.Admin, records.DeviceType{Org: org, ID: id, Class: class})
	require.OK(t, err)
}

// NewDevice creates a device and returns its token.
func (w *World) NewDevice(t testing.TB, d records.Device) secret.String {
	t.Helper()
	_, token, err := w.Devices.CreateDevice(t.Context(), w.Admin, d)
	require.OK(t, err)
	return token
}

// NewApplication creates an API key with the owner's role, and returns it with its token.
func (w *World) NewApplication(t testing.TB, org auth.OrgID) (records.Application, secret.String) {
	t.Helper()
	p, token, err := w.Applications.CreateApplication(t.Context(), w.Admin, records.Application{Org: org, Name: "app", Role: rbac.Owner})
	require.OK(t, err)
	return p, token
}

// Simple creates an organisation with the device "t:d", and returns its id and the device's token.
func (w *World) Simple(t testing.TB) (auth.OrgID, secret.String) {
	t.Helper()
	org := w.NewOrg(t, records.ProfileIoT2)
	w.NewType(t, org, "t", records.ClassDevice)
	return org, w.NewDevice(t, records.Device{Org: org, Type: "t", ID: "d"})
}

// Records returns the actions in the audit log, the oldest first. It leaves the store
// unsealed, so that a test can search its tables.
func (w *World) Records(t testing.TB) []string {
	t.Helper()
	require.OK(t, sealed.Unseal(t.Context(), w.File))
	log, err := audit.Open(t.Context(), w.File, w.Ring)
	require.OK(t, err)
	all, err := log.After(t.Context(), -1, math.MaxInt32)
	require.OK(t, err)
	var actions []string
	for _, r := range all {
		actions = append(actions, r.Action)
	}
	return actions
}

// Count returns how many rows a table has.
func (w *World) Count(t testing.TB, table string) (n int) {
	t.Helper()
	require.OK(t, w.DB.DB.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return tx.QueryRowContext(t.Context(), `SELECT COUNT(*) FROM `+table).Scan(&n)
	}))
	return n
}

// NamedUser creates an MQTT user with a chosen password.
func (w *World) NamedUser(t *testing.T, org auth.OrgID, name, password string) {
	t.Helper()
	_, _, err := w.Users.CreateUserWith(t.Context(), w.Admin, records.User{Org: org, Name: name}, secret.New(password))
	require.OK(t, err)
}

// NewBatch creates an enrolment batch and returns it with its token.
func (w *World) NewBatch(t testing.TB, b enrolment.Batch) (enrolment.Batch, secret.String) {
	t.Helper()
	b, token, err := w.Enrolment.CreateBatch(t.Context(), w.Admin, b, 0)
	require.OK(t, err)
	return b, token
}

// NewEnrolment returns a new enrolment token for one device.
func (w *World) NewEnrolment(t testing.TB, org auth.OrgID, typ, id string) secret.String {
	t.Helper()
	token, err := w.Enrolment.CreateEnrolment(t.Context(), w.Admin, org, typ, id, 0)
	require.OK(t, err)
	return token
}

// Enrolled returns a certificate of device "t:d" of org.
func (w *World) Enrolled(t testing.TB, org auth.OrgID) *x509.Certificate {
	t.Helper()
	chain, err := w.Enrolment.Enrol(t.Context(), w.NewEnrolment(t, org, "t", "d"), records.DeviceName{}, NewCSR(t), "192.0.2.9:1")
	require.OK(t, err)
	return chain[0]
}

// System returns the server as an actor, without an administrator's rights.
func (w *World) System() iam.Actor {
	return iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}}
}

// SystemActor returns a named part of the server as an actor, with an administrator's rights.
func SystemActor(name string) iam.Actor {
	return iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: name}, Admin: true}
}

// Bridge returns valid settings for a bridge that sends device events to another broker.
func Bridge(org auth.OrgID, name string) applications.Bridge {
	return applications.Bridge{
		Org: org, Name: name, Password: secret.New("at the other broker"),
		BridgeSettings: applications.BridgeSettings{
			Address: "mq.example.com:8883", Username: "plant",
			Routes: []applications.BridgeRoute{{Direction: applications.BridgeOut, Filter: "iot-2/type/+/id/+/evt/+/fmt/+", QoS: 1}},
		},
	}
}

// Almost makes the existing person "almost" a member of every organisation, with every permission but p.
func (w *World) Almost(t *testing.T, p rbac.Permission) iam.Actor {
	t.Helper()
	a := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "almost"}}
	require.OK(t, w.DB.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		for _, q := range []string{
			`INSERT INTO role (org, name, description, permissions, created_at) SELECT id, 'almost', '', '', 1 FROM org WHERE TRUE ON CONFLICT (org, name) DO NOTHING`,
			`INSERT INTO member (org, person, role, created_at) SELECT id, 'almost', 'almost', 1 FROM org WHERE TRUE ON CONFLICT (org, person) DO NOTHING`,
			`UPDATE role SET permissions = '` + rbac.All.Without(p).String() + `' WHERE name = 'almost'`,
		} {
			if _, err := tx.ExecContext(t.Context(), q); err != nil {
				return err
			}
		}
		return nil
	}))
	return a
}

// Bootstrapped runs Bootstrap and returns its result.
func (w *World) Bootstrapped(t testing.TB) registry.BootstrapResult {
	t.Helper()
	b, err := w.Bootstrap(t.Context())
	require.OK(t, err)
	return b
}

// Heard returns the principals that appeared in the change feed while do ran.
func (w *World) Heard(t *testing.T, do func()) (all []auth.Principal) {
	t.Helper()
	rd := w.Core().Feed.Subscribe()
	do()
	w.Core().Feed.Unsubscribe(rd)
	for len(rd.C) > 0 {
		all = append(all, (<-rd.C).Principal)
	}
	return all
}
