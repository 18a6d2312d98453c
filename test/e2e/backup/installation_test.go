package backup

import (
	"crypto/sha256"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A savedDatabase puts a database in the place of an installation's own.
type savedDatabase func(d *fixture.Installation)

// A databaseKind makes and copies the databases of one driver.
type databaseKind struct {
	name string
	// start returns an installation with a new database, and a function that copies that database while the server is stopped.
	start func(t *testing.T) (*fixture.Installation, func() savedDatabase)
	empty savedDatabase
}

// postgresArgs returns the arguments of a server that uses db.
func postgresArgs(t *testing.T, db postgres.Config) []string {
	files := &fixture.Installation{Endpoint: fixture.Endpoint{T: t}, Home: t.TempDir()}
	dsn, owner := files.File("dsn", db.DSN.Reveal()), files.File("owner", db.OwnerDSN.Reveal())
	return []string{"--config", files.File("keepmq.yaml", "store: {driver: postgres, dsn_file: "+dsn+", owner_dsn_file: "+owner+"}")}
}

func removeSQLite(d *fixture.Installation) {
	for _, name := range fixture.Glob(d.Dir, "keepmq.db*") {
		require.OK(d.T, os.Remove(name))
	}
}

var databaseKinds = []databaseKind{{
	name: "SQLite",
	start: func(t *testing.T) (*fixture.Installation, func() savedDatabase) {
		own := fixture.NewFleet(t)
		return own, func() savedDatabase {
			saved := t.TempDir()
			fixture.Run(t, "cp", append(fixture.Glob(own.Dir, "keepmq.db*"), saved)...)
			return func(d *fixture.Installation) {
				removeSQLite(d)
				fixture.Run(t, "cp", append(fixture.Glob(saved, "*"), d.Dir)...)
			}
		}
	},
	empty: removeSQLite,
}, {
	name: "PostgreSQL",
	start: func(t *testing.T) (*fixture.Installation, func() savedDatabase) {
		db := pgtest.Empty(t)
		return fixture.NewFleet(t, postgresArgs(t, db)...), func() savedDatabase {
			saved := pgtest.Copy(t, db)
			return func(d *fixture.Installation) { d.Args = postgresArgs(t, saved) }
		}
	},
	empty: func(d *fixture.Installation) { d.Args = postgresArgs(d.T.(*testing.T), pgtest.Empty(d.T)) },
}}

// fingerprints returns the hash of each file in a folder.
func fingerprints(t *testing.T, dir string) map[string][32]byte {
	all := map[string][32]byte{}
	require.OK(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		all[path] = sha256.Sum256(content)
		return err
	}))
	return all
}

// refusesToStart checks that a start and serve --check give the same reason, and change no file. It returns the start's error.
func refusesToStart(t *testing.T, d *fixture.Installation, reason string) string {
	t.Helper()
	before := fingerprints(t, d.Dir)
	d.Keepmq(reason, slices.Concat([]string{"serve", "--check", "--data", d.Dir}, d.Args)...)
	_, err := server.Try(t, d.Dir, d.Args...)
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Fatalf("the start does not say %q: %v", reason, err)
	}
	if !maps.Equal(before, fingerprints(t, d.Dir)) {
		t.Errorf("the refusal %q has changed the data folder", reason)
	}
	return err.Error()
}

// acceptRollback starts the server as a refusal advises.
func acceptRollback(d *fixture.Installation, refusal string) {
	usual := d.Args
	d.Args = slices.Concat(usual, strings.Fields(regexp.MustCompile(`--accept-rollback \w+`).FindString(refusal)))
	d.Start()
	d.Args = usual
}

func TestWrongDatabaseIsRefusedAndDeletesNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range databaseKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			other, saveOther := kind.start(t)
			other.Server.Stop()
			d, save := kind.start(t)
			d.Server.Stop()
			older := save()
			d.Start()
			d.API.Call(http.MethodPost, "/orgs", map[string]string{"id": "newer1"}, nil)
			d.API.Push("newer1", "fw", "1.0.0", []byte("of the newer organisation"))
			d.API.Push(d.Org, "fw", "1.0.0", []byte("of the first organisation"))
			d.API.Call(http.MethodPost, "/orgs/plain1/users", map[string]string{"name": "newer"}, &d.User)
			d.LeaveIdle()
			d.Publish(20)
			d.Send(`{"n":1}`, `{"n":2}`)
			has(d, 20, "[1 2]")
			d.Server.Stop()
			own := save()
			d.Keepmq("is good", slices.Concat([]string{"serve", "--check", "--data", d.Dir}, d.Args)...)

			kind.empty(d)
			refusesToStart(t, d, "the database is missing or empty")
			saveOther()(d)
			refusesToStart(t, d, "the database belongs to another installation")
			older(d)
			acceptRollback(d, refusesToStart(t, d, "its database is older than the data folder"))
			if d.Alert("plain1", "storage.rollback") == "" {
				t.Error("a tenant is not told of the rollback")
			}
			d.Server.Stop()
			d.Start() // the flag is needed once
			d.Server.Stop()

			own(d)
			acceptRollback(d, refusesToStart(t, d, "has gone on from an older copy"))
			has(d, 20, "[1 2]")
			for org, content := range map[string]string{"newer1": "of the newer organisation", d.Org: "of the first organisation"} {
				d.Get("^200.*"+content, "/api/v1/orgs/"+org+"/artifacts/fw/1.0.0/content", "Authorization", "Bearer "+d.API.Token())
			}
		})
	}
}

func TestWrongArtifactsAreRefused(t *testing.T) {
	t.Parallel()
	d, other := fixture.NewFleet(t), fixture.NewFleet(t)
	d.API.Push(d.Org, "fw", "1.0.0", []byte("image"))
	d.Server.Stop()
	other.Server.Stop()
	artifacts := filepath.Join(d.Dir, "artifacts")
	require.OK(t, os.RemoveAll(artifacts))
	refusesToStart(t, d, "artifacts is missing or empty")
	fixture.Run(t, "cp", "-a", filepath.Join(other.Dir, "artifacts"), artifacts)
	refusesToStart(t, d, "the files in artifacts belong to another installation")
	fixture.Run(t, "cp", filepath.Join(d.Dir, "audit.checkpoint"), artifacts)
	d.Start()
}

func TestOlderOrForeignStoresAreRefused(t *testing.T) {
	t.Parallel()
	d, other, aside := fixture.NewFleet(t), fixture.NewFleet(t), t.TempDir()
	d.Server.Stop()
	other.Server.Stop()
	for _, name := range []string{"history", "messages"} {
		own, older := filepath.Join(d.Dir, name), filepath.Join(aside, name)
		fixture.Run(t, "cp", "-a", own, older)
		d.Start()
		d.Server.Stop()
		for _, wrong := range []string{filepath.Join(other.Dir, name), older} {
			require.OK(t, os.RemoveAll(own))
			fixture.Run(t, "cp", "-a", wrong, own)
			refusesToStart(t, d, name+" is an older copy, or belongs to another installation")
		}
		require.OK(t, os.Remove(filepath.Join(own, "starts")))
		d.Start()
		d.Server.Stop()
	}
}

func TestStartWithAMissingFileLeavesAnOlderFolderAlone(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Server.Stop()
	require.OK(t, os.WriteFile(filepath.Join(d.Dir, "format"), []byte("19\n"), 0o600))
	d.Args = []string{"--config", d.File("keepmq.yaml", "tls: {certificate: missing.pem, key: missing.key}")}
	refusesToStart(t, d, "missing.pem")
}

func TestCheckRefusesAWrongMasterKeyAndAnEmptiedDatabase(t *testing.T) {
	t.Parallel()
	d, other := fixture.NewFleet(t), fixture.NewFleet(t)
	d.Server.Stop()
	other.Server.Stop()
	checkFails := func(reason string) {
		t.Helper()
		if out, err := d.Command("serve", "--check", "--data", d.Dir).CombinedOutput(); err == nil || !strings.Contains(string(out), reason) {
			t.Errorf("want %q, got %v: %s", reason, err, out)
		}
	}
	require.OK(t, os.Remove(filepath.Join(d.Dir, "master.key")))
	checkFails("the master key is missing")
	fixture.Run(t, "cp", "-a", filepath.Join(other.Dir, "master.key"), d.Dir)
	checkFails("does not open the stored keys")
	require.OK(t, os.Truncate(filepath.Join(d.Dir, "keepmq.db"), 0))
	refusesToStart(t, d, "the database is missing or empty")
}

func TestRestoredFolderRefusesAnotherDatabase(t *testing.T) {
	t.Parallel()
	original := postgresArgs(t, pgtest.Empty(t))
	d, usb := newBackupFixture(t, original...), t.TempDir()
	d.Keepmq("Last backup", "backup", "create", "--to", usb)
	d.Server.Stop()
	d.Dir = filepath.Join(t.TempDir(), "data")
	d.Keepmq("Restored", append([]string{"restore", "--from", usb, "--data", d.Dir}, postgresArgs(t, pgtest.Empty(t))...)...)
	refusesToStart(t, d, "has gone on from an older copy")
	d.Args = postgresArgs(t, pgtest.Empty(t))
	refusesToStart(t, d, "the database is missing or empty")
}

func TestVanishedStoresAreRefused(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	for _, name := range []string{"history", "messages"} {
		d.Server.Stop()
		d.Keepmq("^The configuration is good", "serve", "--check", "--data", d.Dir)
		require.OK(t, os.RemoveAll(filepath.Join(d.Dir, name)))
		refusesToStart(t, d, name+" is missing or empty. Nothing was changed")
		require.OK(t, os.Mkdir(filepath.Join(d.Dir, name), 0o700)) // as a mount point
		refusesToStart(t, d, name+" is missing or empty. Nothing was changed")

		require.OK(t, os.Remove(filepath.Join(d.Dir, "starts")))
		d.Keepmq(name+" is missing or empty, so a start would go on without all", "serve", "--check", "--data", d.Dir)
		d.Start()
	}
}

func TestOlderArtifactsAreReported(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.API.Push(d.Org, "fw", "1.0.0", []byte("image"))
	older := d.Blobs()
	d.API.Push(d.Org, "fw", "2.0.0", []byte("newer image"))
	d.Server.Stop()
	for _, file := range d.Blobs() {
		if !slices.Contains(older, file) {
			require.OK(t, os.Remove(file))
		}
	}
	d.Start()
	d.Await("the owner is told", func() bool { return strings.Contains(d.Alert(d.Org, "artifact.damaged"), "fw@2.0.0") })
}
