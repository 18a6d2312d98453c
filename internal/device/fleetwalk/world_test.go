package fleetwalk_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"

	anyReason = " " // every reason has several words
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A world has one walk through the lamps of the organisation ours, in the name of an API key.
type world struct {
	*registry.Registry
	t     *testing.T
	base  *registrytest.Fixture
	db    *stoppingDB // the user's view of the database
	lamps []records.DeviceName
	key   records.Application
	user  user
	job   job
}

func lamp(id string) records.DeviceName { return records.DeviceName{Type: "lamp", ID: id} }

func newWorld(t *testing.T, u user, lamps int) *world {
	ctx, base := t.Context(), registrytest.New(t)
	w := &world{Registry: base.Registry, t: t, base: base, db: &stoppingDB{DB: base.DB}, user: u}
	const firstID = 100_000
	for org, n := range map[auth.OrgID]int{ours: lamps, theirs: 3} {
		require.OK(t, iamtest.Second(w.Orgs.CreateOrg(ctx, root, records.Org{ID: org, Profile: records.ProfileIoT2})))
		require.OK(t, iamtest.Second(w.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "lamp"})))
		w.exec(`WITH RECURSIVE n (i) AS (SELECT CAST($2 AS INTEGER) UNION ALL SELECT i + 1 FROM n WHERE i + 1 < $3)
			INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
			SELECT $1, 'lamp', '0' || i, CAST($4 AS TEXT) || i, 'Device', $5, 1, 1 FROM n`, org, firstID, firstID+n, string(org), []byte{0})
	}
	for i := range lamps {
		w.lamps = append(w.lamps, lamp(fmt.Sprint("0", firstID+i)))
	}
	key, _, err := w.Applications.CreateApplication(ctx, root, records.Application{Org: ours, Role: "owner"})
	require.OK(t, err)
	w.key = key
	return w
}

func (w *world) actor() iam.Actor { return iam.Actor{Principal: w.key.Principal()} }

func (w *world) exec(query string, args ...any) {
	w.t.Helper()
	ctx := store.ForAll(w.t.Context())
	require.OK(w.t, w.base.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, query, args...) }))
}

func (w *world) column(query string, args ...any) []string {
	w.t.Helper()
	all, err := store.Column[string](store.ForAll(w.t.Context()), w.base.DB, query, args...)
	require.OK(w.t, err)
	return all
}

func (w *world) add(names ...records.DeviceName) {
	for _, d := range names {
		require.OK(w.t, iamtest.Third(w.Devices.CreateDevice(w.t.Context(), root, records.Device{Org: ours, Type: d.Type, ID: d.ID})))
	}
}

func (w *world) delete(names ...records.DeviceName) {
	for _, d := range names {
		require.OK(w.t, w.Devices.DeleteDevice(w.t.Context(), root, ours, d.Type, d.ID))
	}
}

func (w *world) deleteAfter(d records.DeviceName) {
	w.exec(`DELETE FROM device WHERE org = $1 AND id > $2`, ours, d.ID)
}

func (w *world) group(id string, members []records.DeviceName) {
	require.OK(w.t, iamtest.Second(w.Devices.CreateGroup(w.t.Context(), root, records.Group{Org: ours, ID: id})))
	for some := range slices.Chunk(members, 1000) {
		require.OK(w.t, w.Devices.ChangeGroupDevices(w.t.Context(), root, ours, id, some, nil))
	}
}

func (w *world) limitTo(groups ...string) {
	w.key.Limited, w.key.Groups = true, groups
	require.OK(w.t, w.Applications.SetApplicationRights(w.t.Context(), root, w.key))
}

func (w *world) start(s selector.Selector) { w.job = w.user.start(w, s) }

// step starts the user's background work, and stops it at its first commit. So every batch follows a restart.
func (w *world) step(end ending) {
	w.t.Helper()
	ctx, stop := context.WithTimeout(w.t.Context(), 2*time.Minute)
	defer stop()
	w.db.end, w.db.stop = end, stop
	w.job.run(ctx)
	w.db.stop = nil
	if !errors.Is(ctx.Err(), context.Canceled) {
		w.t.Fatal("the walk has committed nothing")
	}
}

// finish takes steps until the walk has ended, and returns their number.
func (w *world) finish() int {
	w.t.Helper()
	for steps := range 1000 {
		if !w.job.status().running {
			return steps
		}
		w.step(commit)
	}
	w.t.Fatal("the walk does not end")
	return 0
}

// visited returns the existing devices that the walk has acted on, in order, each as often as that has happened.
func (w *world) visited(org auth.OrgID) []records.DeviceName {
	return records.SplitNames(w.column(w.user.visited+` ORDER BY 1`, org))
}

// expect checks the outcome. reason is part of why the walk has stopped, or "" if it must be complete.
func (w *world) expect(want []records.DeviceName, reason string) {
	w.t.Helper()
	if got := w.job.status(); got.running || !strings.Contains(got.reason, reason) || reason == "" && got.reason != "" {
		w.t.Errorf("got %+v, want an end with the reason %q", got, reason)
	}
	if got := w.visited(ours); !slices.Equal(got, want) {
		w.t.Errorf("visited %d devices, want %d:\n%v\n%v", len(got), len(want), got, want)
	}
	if got := w.visited(theirs); len(got) > 0 {
		w.t.Errorf("visited %v of another organisation", got)
	}
}

func (w *world) expectCount(want int) {
	w.t.Helper()
	if got := w.job.status().count; got != want {
		w.t.Errorf("it reports %d devices, want %d", got, want)
	}
}

// An ending is the fate of a step's transaction.
type ending int

const (
	commit ending = iota
	failBeforeCommit
	failAfterCommit
)

var errBroken = errors.New("the connection to the database broke")

// A stoppingDB ends a step after one transaction. Its fields change only between steps.
type stoppingDB struct {
	store.DB
	end  ending
	stop context.CancelFunc // nil between steps
}

func (db *stoppingDB) Update(ctx context.Context, fn func(*store.Tx) error) error {
	if db.stop == nil {
		return db.DB.Update(ctx, fn)
	}
	defer db.stop()
	err := db.DB.Update(ctx, func(tx *store.Tx) error {
		err := fn(tx)
		if err == nil && db.end == failBeforeCommit {
			return errBroken
		}
		return err
	})
	if err == nil && db.end == failAfterCommit {
		return errBroken
	}
	return err
}
