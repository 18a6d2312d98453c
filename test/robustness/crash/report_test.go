package crash

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// overwrite destroys 300 bytes in the middle of the newest file that matches pattern.
func overwrite(d *fixture.Installation, pattern string) {
	names, _ := filepath.Glob(filepath.Join(d.Dir, pattern))
	b, err := os.ReadFile(slices.Max(names))
	if err == nil {
		copy(b[len(b)/2:], strings.Repeat("x", 300))
		err = os.WriteFile(slices.Max(names), b, 0o600)
	}
	if err != nil {
		d.T.Fatal(err)
	}
}

func TestLossIsReported(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	other := d.Server.Org
	d.LeaveIdle()
	acked := d.Publish(200)
	d.Server.Kill()
	d.Keepmq("ok +stored data", "doctor", "--data", d.Dir)
	overwrite(d, "messages/*.log")
	d.Keepmq(`problem +stored data: damaged: messages/\d+.log`, "doctor", "--data", d.Dir)
	for range 2 { // the report outlives the start that made it
		d.Start()
		lost := acked - d.Queue().Messages
		if lost < 1 || lost > 4 {
			t.Fatalf("%d of %d messages are lost", lost, acked)
		}
		report := fmt.Sprintf(`between 2.* and 2.*: organisation plain1: .*queued messages: %d\)`, lost)
		d.Logs("level=ERROR.*" + report)
		d.Keepmq("problem +stored data: .*"+report, "doctor", "--data", d.Dir)
		if mine, theirs := d.Alert("plain1", "storage.damaged"), d.Alert(other, "storage.damaged"); !strings.Contains(mine, "between") || theirs != "" {
			t.Errorf("alerts: %q, and for the other organisation %q", mine, theirs)
		}
		d.Server.Kill()
	}
	if kept, _ := filepath.Glob(filepath.Join(d.Dir, "damaged/*/*.log")); len(kept) != 1 {
		t.Errorf("moved aside: %v", kept)
	}
	fixture.Run(t, "rm", "-r", filepath.Join(d.Dir, "messages"))
	if _, err := server.Try(t, d.Dir); !strings.Contains(fmt.Sprint(err), "messages is missing or empty") {
		t.Fatalf("a start without the messages: %v", err)
	}
	fixture.Run(t, "rm", filepath.Join(d.Dir, "starts"))
	d.Start()
	d.Logs("messages: the folder is missing")
}

// A database that lost changes is refused, and the way out that the refusal names works.
func TestLostChanges(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Server.Stop()
	db, old := filepath.Join(d.Dir, "keepmq.db"), filepath.Join(t.TempDir(), "old")
	fixture.Run(t, "cp", db, old)
	d.Start()
	d.Keepmq("Deleted", "user", "delete", "someone", "--yes")
	d.Server.Stop()
	fixture.Run(t, "cp", old, db)
	for range 2 {
		if _, err := server.Try(t, d.Dir); !strings.Contains(fmt.Sprint(err), "delete keepmq.db-sums") {
			t.Fatalf("a database without its last changes: %v", err)
		}
	}
	d.Keepmq("problem +stored data: .*the database is damaged", "doctor", "--data", d.Dir)
	fixture.Run(t, "rm", db+"-sums")
	_, err := server.Try(t, d.Dir)
	accept := regexp.MustCompile(`(?s)database is older than the data folder.*(--accept-rollback) (\w+)`).FindStringSubmatch(fmt.Sprint(err))
	if accept == nil {
		t.Fatalf("a database without its last changes, and without its sums: %v", err)
	}
	d.Args = accept[1:]
	d.Start()
	if a := d.Alert("plain1", "storage.rollback"); !strings.Contains(a, "revo") {
		t.Errorf("alert: %q", a)
	}
}

func TestDamagedDataKey(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	other := d.Server.Org
	d.Keepmq("client.queue", "limit", "set", "client.queue=20")
	d.LeaveIdle()
	d.Publish(20)
	d.Await("an alert is sealed with the key", func() bool { return d.Alert("plain1", "queue.full") != "" })
	d.Server.Stop()
	db, err := sqlite.Open(t.Context(), filepath.Join(d.Dir, "keepmq.db"))
	if err == nil {
		err = errors.Join(db.Update(t.Context(), func(tx *store.Tx) error {
			_, err := tx.ExecContext(t.Context(), `UPDATE data_key SET wrapped = substr(wrapped, 2) WHERE name = 'org:plain1'`)
			return err
		}), db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	d.Start()
	d.Logs("the data key of organisation plain1 is damaged")
	if d.Alert("plain1", "storage.damaged") == "" || d.Alert(other, "storage.damaged") != "" {
		t.Error("the alert is missing, or went to another organisation")
	}
}

func TestIdleSubscriber(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Keepmq("client.queue", "limit", "set", "client.queue=20", "client.queue_full=refuse")
	d.LeaveIdle()
	if n := d.Publish(25); n != 20 {
		t.Fatalf("%d messages fit into a queue of 20", n)
	}
	d.Await("there is an alert", func() bool { return d.Alert("plain1", "queue.full") != "" })
	commands := regexp.MustCompile(`keepmq (queue clear .*) ; or .*: keepmq (limit set .*)`).FindStringSubmatch(d.Alert("plain1", "queue.full"))
	d.Typed(commands[2], "drop_oldest")
	d.Await("the offline session drops", func() bool { return d.Queue().Policy == "drop_oldest" })
	if n := d.Publish(7); n != 7 {
		t.Fatalf("%d of 7 messages were accepted", n)
	}
	d.Keepmq(`100% +20 +7 +drop_oldest .* idle`, "queue", "list")
	for rule, want := range map[string]string{"queue.half": "50% full", "queue.full": "90% full", "queue.dropped": "dropped its oldest"} {
		d.Await("there is an alert "+rule, func() bool {
			return regexp.MustCompile("someone as idle: .*" + want).MatchString(d.Alert("plain1", rule))
		})
	}
	id := d.Queue().ID
	d.Keepmq("not found", "queue", "clear", id, "--yes", "--org", d.Server.Org)
	d.Typed(commands[1]+" --yes", "Dropped 20 messages")
	d.Keepmq("Deleted", "queue", "delete", id, "--yes")
	d.Keepmq(`(?s)queue\.clear.*queue\.delete|queue\.delete.*queue\.clear`, "audit", "list", "--org", "plain1")
	if q := d.Queue(); q.ID != "" {
		t.Errorf("still there: %+v", q)
	}
}

// Locking, revoking and deleting work while another program takes every free byte.
func TestNoByteLeft(t *testing.T) {
	t.Parallel()
	if !fixture.IsRoot(t) {
		return
	}
	d := fixture.New(t, fixture.RAMDisk(t, 220))
	d.LeaveIdle()
	d.Publish(5)
	hogs := 0
	hog := func() {
		fixture.Fill(t, d.Dir, 0)
		hogs++
		name := filepath.Join(filepath.Dir(d.Dir), "filler")
		if err := os.Rename(name, fmt.Sprint(name, hogs)); err != nil {
			t.Fatal(err)
		}
	}
	hog()
	d.Keepmq("Password", "user", "create", "late")
	d.Keepmq("Dropped 5", "queue", "clear", d.Queue().ID, "--yes")
	var err error
	for i := 0; err == nil; i++ {
		if i == 5000 {
			t.Fatal("ordinary changes are never refused")
		}
		hog()
		err = d.API.Do(http.MethodPost, "/orgs/plain1/users", map[string]string{"name": fmt.Sprint("user", i)}, nil)
	}
	if !strings.Contains(err.Error(), "full") {
		t.Fatal(err)
	}
	c, _ := d.Raw(d.Someone("thief"), mqtt.V311, true, 0)
	defer c.Close()
	for _, step := range [][]string{
		{"stolen", "lock", "create", "principal", "user:someone", "--reason", "stolen"},
		{"Deleted", "user", "delete", "late", "--yes"},
		{"Token", "device", "rotate", d.Server.Device.Type, d.Server.Device.ID, "--org", d.Server.Org},
		{"Deleted", "app", "delete", d.Server.Application.Key, "--yes", "--org", d.Server.Org},
		{"Deleted", "org", "delete", d.Server.Org, "--yes"},
		{"full", "user", "create", "later"},
	} {
		hog()
		d.Keepmq(step[0], step[1:]...)
	}
	if p := c.Next(); p != nil {
		t.Errorf("the locked client got %+v", p)
	}
	d.Server.Kill()
	hog()
	d.Start()
	if _, ack := d.Raw(d.Someone("thief"), mqtt.V311, true, 0); ack != nil && ack.Code == mqtt.Success || strings.Contains(d.Server.Log(), "damage") {
		t.Errorf("after a restart on the full disk: %+v\n%s", ack, d.Server.Log())
	}
}
