package crash

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/server"
)

// newBackupDesk returns a server with a backup key, 20 queued messages and two readings.
func newBackupDesk(t *testing.T, args ...string) *desk {
	d := newFleetDesk(t, args...)
	d.leaveIdle()
	d.publish(20)
	d.send(`{"n":1}`, `{"n":2}`)
	d.keepmq("no backup key yet", "backup", "create", "--to", d.home)
	d.keepmq("Public key: +age1", "backup", "key")
	return d
}

func (d *desk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// restored restores into a new folder, and returns a desk for a server there.
func (d *desk) restored(from string, more []string, config ...string) *desk {
	d.t.Helper()
	c := *d
	c.world, c.args = &world{t: d.t, dir: filepath.Join(d.t.TempDir(), "data"), user: d.user, welcome: d.welcome}, config
	d.keepmq("Restored the backup", append(append([]string{"restore", "--from", from, "--identity", "key.txt", "--data", c.dir}, more...), config...)...)
	c.start()
	return &c
}

// has checks the data of both organisations.
func (d *desk) has(queued int, readings string) {
	d.t.Helper()
	if n, got := d.queue().Messages, fmt.Sprint(d.recorded("sensor-1", "n", len(strings.Fields(readings)))); n != queued || got != readings {
		d.t.Fatalf("%d queued messages and readings %s, want %d and %s", n, got, queued, readings)
	}
}

func (d *desk) place() keepmq.BackupPlace {
	var b keepmq.Backups
	d.api.Call(http.MethodGet, "/backups", nil, &b)
	return b.Places[0]
}

// bulk queues mib MiB that cannot be compressed, in 16 messages each.
func (d *desk) bulk(mib int) {
	c, _ := d.raw(d.someone("publisher"), mqtt.V5, true, 0)
	defer c.close()
	for range 16 * mib {
		payload := make([]byte, 64<<10)
		_, _ = rand.Read(payload)
		c.write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("t"), Payload: payload})
		c.acknowledgement()
	}
}

func glob(parts ...string) []string {
	all, _ := filepath.Glob(filepath.Join(parts...))
	return all
}

func TestBackupAndRestore(t *testing.T) {
	stores := map[string]func(*testing.T) []string{
		"SQLite": func(*testing.T) []string { return nil },
		"PostgreSQL": func(t *testing.T) []string {
			db, d := pgtest.Empty(t), &desk{world: &world{t: t}, home: t.TempDir()}
			settings := "store: {driver: postgres, dsn_file: " + d.file("dsn", db.DSN.Reveal()) + ", owner_dsn_file: " +
				d.file("owner", db.OwnerDSN.Reveal()) + "}"
			return []string{"--config", d.file("keepmq.yaml", settings)}
		},
	}
	for name, config := range stores {
		t.Run(name, func(t *testing.T) {
			d, usb := newBackupDesk(t, config(t)...), t.TempDir()
			d.keepmq("Rule", "alarm", "create", "Too many", "--channel", "n", "--above", "2")
			d.keepmq("Last backup", "backup", "create", "--to", usb)
			first := []string{"--at", d.place().Backups[0].Format(time.RFC3339Nano)}
			d.publish(5)
			d.send(`{"n":3}`)
			d.keepmq("Last backup", "backup", "create")
			d.keepmq("undamaged", "backup", "verify")
			d.keepmq(`(?s)Drill passed.*Organisations: +2.*Devices: +1.*Queued messages: +2\d`, "backup", "drill")
			d.keepmq("Earlier.*\nLast drill.*passed", "backup", "list")
			d.restored(usb, first).has(20, "[1 2]")
			c := d.restored(usb, nil, config(t)...)
			c.send(`{"n":4}`)
			c.has(25, "[1 2 3 4]")
			c.keepmq("active.*Too many", "alarm", "list")
			c.keepmq("org.restore", "audit", "list")
			c.s.Stop()
			if c.args != nil {
				d.keepmq("database is not empty", append([]string{"restore", "--from", usb, "--data", "again"}, c.args...)...)
			}

			// One organisation goes back while the other carries on.
			live := append([]string{"restore", "--from", usb}, first...)
			d.keepmq("nothing was restored", append(live, "--org", "plain1")...)
			d.api.Call(http.MethodDelete, "/orgs/plain1/users/someone", nil, nil)
			d.keepmq("Restored", append(live, "--org", "plain1", "--yes")...)
			d.publish(1)
			d.has(21, "[1 2 3]")
			d.keepmq("Restored", append(live, "--org", d.org, "--yes")...)
			d.send(`{"n":5}`)
			d.has(21, "[1 2 5]")
			d.s.Kill()
			d.start()
			d.has(21, "[1 2 5]")
			if alone := d.restored(usb, []string{"--org", "plain1"}); alone.queue().Messages != 25 ||
				alone.api.Do(http.MethodGet, "/orgs/"+d.org, nil, nil) == nil {
				t.Error("--org with --data did not restore just that organisation")
			}
		})
	}
}

func TestBackupRefusals(t *testing.T) {
	d, usb := newBackupDesk(t), t.TempDir()
	restore := func(want string, more ...string) {
		t.Helper()
		d.keepmq(want, append([]string{"restore", "--from", usb, "--data", "new"}, more...)...)
		if left := glob(d.home, "new", "[mk]*"); left != nil {
			t.Fatalf("a failed restore left %v", left)
		}
	}
	restore("no complete backup")
	d.keepmq("has a backup key", "backup", "key")
	d.keepmq("mount the disk", "backup", "create", "--to", usb+"/missing")
	d.keepmq("inside the data folder", "backup", "create", "--to", d.dir)
	d.keepmq("Last backup", "backup", "create", "--to", usb)
	other, _ := age.GenerateX25519Identity()
	restore("does not open the backup", "--identity", d.file("other.txt", other.String()))
	restore("not empty", "--data", d.dir)
	restore("no backup that old", "--at", "2020-01-01")
	restore("no organisation", "--org", "nobody")

	chunks := append(glob(usb, "data/plain1/*"), glob(usb, "copies/data/plain1/*")...)
	for _, chunk := range chunks {
		d.must(os.Truncate(chunk, 100))
	}
	restore("is damaged")
	d.keepmq("is damaged", "restore", "--from", usb, "--org", "plain1", "--yes")
	d.keepmq("drill of .* failed.*is damaged", "backup", "drill")
	d.keepmq("cannot be restored.*is damaged", "backup", "verify")
	for _, rule := range []string{"backup.overdue", "backup.damaged"} {
		if d.alert(d.org, rule) == "" || d.alert("plain1", rule) != "" {
			t.Errorf("%s is missing, or went to a tenant", rule)
		}
	}
	for _, chunk := range chunks {
		d.must(os.Remove(chunk))
	}
	restore("is missing", "--org", "plain1")
	d.has(20, "[1 2]")
	d.keepmq("Last backup", "backup", "create")
	key, err := os.ReadFile(filepath.Join(d.home, "key.txt"))
	d.must(err)
	d.keepmq("Drill passed", "backup", "drill", "--identity", d.file("notepad.txt", "\ufeff"+strings.ReplaceAll(string(key), "\n", " \r\n")))

	newBackupDesk(t).keepmq("another server keeps", "backup", "create", "--to", usb, "--take-over")
	c := d.restored(usb, nil)
	c.keepmq("another copy", "backup", "create")
	c.keepmq("Last backup", "backup", "create", "--take-over")
	d.keepmq("another copy", "backup", "create")
	d.keepmq("either --forever or", "backup", "keep", "--forever", "--days", "1")
	d.keepmq("Keeping all", "backup", "keep", "--forever")
	d.keepmq(`"forever": *true`, "backup", "keep", "--json")
	d.keepmq("Keeping 14 daily, 4 weekly", "backup", "keep", "--days", "14")
	d.keepmq("Forgot", "backup", "forget", usb)
	d.keepmq("no place", "backup", "create")

	c.s.Stop() // as a killed restore leaves it
	d.must(os.WriteFile(filepath.Join(c.dir, "restoring"), nil, 0o600))
	if _, err := server.Try(t, c.dir); err == nil || !strings.Contains(err.Error(), "restore was interrupted") {
		t.Errorf("half a restore starts: %v", err)
	}
	d.keepmq("Restored", "restore", "--from", usb, "--data", c.dir)
}

func TestBackupResumes(t *testing.T) {
	usb := filepath.Dir(ramDisk(t, 48))
	d := newBackupDesk(t)
	d.bulk(24)
	free := fill(t, usb+"/.", 16<<20)
	d.keepmq("no space left", "backup", "create", "--to", usb)
	d.keepmq("no complete backup", "backup", "verify", "--from", usb)
	d.s.Kill()
	free()
	d.start()
	d.await("the schedule makes the backup", func() bool { return d.place().Backups != nil })
	if p := d.place(); p.Bytes < 24<<20 || p.WrittenBytes > 20<<20 {
		t.Errorf("it did not resume: %+v", p)
	}
	d.keepmq("Last backup", "backup", "create")
	if p := d.place(); p.WrittenBytes > 1<<20 {
		t.Errorf("it is not incremental: %+v", p)
	}
	d.restored(usb, nil).has(20+24*16, "[1 2]")
}

func TestDeletionReachesBackups(t *testing.T) {
	d, away, near := newBackupDesk(t), t.TempDir(), t.TempDir()
	d.keepmq("Last backup", "backup", "create", "--to", away)
	d.keepmq("Last backup", "backup", "create", "--to", near)
	d.must(filepath.WalkDir(near, func(name string, _ fs.DirEntry, err error) error {
		if b, _ := os.ReadFile(name); bytes.Contains(b, []byte("sensor-1")) || bytes.Contains(b, []byte("AGE-SECRET")) {
			t.Errorf("%s is readable", name)
		}
		return err
	}))
	d.must(os.Rename(away, away+".unplugged"))
	d.must(os.Mkdir(away, 0o700)) // the mount point stays
	d.api.Call(http.MethodDelete, "/orgs/plain1", nil, nil)
	d.await("the keys are deleted", func() bool { return glob(near, "keys/plain1/*") == nil })
	d.keepmq("mount the disk.*\nPending deletions: +plain1", "backup", "list")
	d.keepmq("was deleted", "restore", "--from", away+".unplugged", "--org", "plain1", "--yes")
	d.must(os.Remove(away))
	d.must(os.Rename(away+".unplugged", away))
	d.keepmq("undamaged", "backup", "verify")
	if left := append(glob(away, "*/plain1/*"), glob(away, "copies/*/plain1/*")...); left != nil || d.place().PendingDeletions != nil {
		t.Errorf("still there: %v", left)
	}
	d.keepmq("was deleted", "restore", "--from", away, "--org", "plain1", "--data", "new")
	d.restored(away, nil).recorded("sensor-1", "n", 2)
}

// A backup taken under load has every acknowledged reading exactly once: in the history, or still in its queue.
func TestBackupIsConsistent(t *testing.T) {
	d, usb, sent := newBackupDesk(t), t.TempDir(), 2
	burst := func() {
		var events []string
		for range 50 {
			sent++
			events = append(events, fmt.Sprintf(`{"n":%d}`, sent))
		}
		d.send(events...)
	}
	burst()
	var job keepmq.BackupJob
	d.api.Call(http.MethodPost, "/backups", json.RawMessage(fmt.Sprintf(`{"to":{"address":%q}}`, usb)), &job)
	d.await("the backup is done", func() bool {
		if sent < 800 {
			burst()
		}
		d.api.Call(http.MethodGet, "/backups/jobs/"+job.ID, nil, &job)
		return job.Done
	})
	c := d.restored(usb, nil)
	c.send(`{"last":1}`)
	c.recorded("sensor-1", "last", 1)
	for i, v := range c.recorded("sensor-1", "n", 52) {
		if int(v) != i+1 {
			t.Fatalf("reading %d is %v", i+1, v)
		}
	}
}
