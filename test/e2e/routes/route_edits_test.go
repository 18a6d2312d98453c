package routes

import (
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// Without a terminal no command asks, and each says what becomes of the backlog.
func TestEditsTellOfTheBacklog(t *testing.T) {
	t.Parallel()
	d := newRouteFixture(t, filepath.Join(t.TempDir(), "data"))
	d.Typed("route disable archive", "paused")
	d.number(40)
	d.Typed("route set archive --where false --dry-run", `(?s)40 waiting messages will be kept.*may write to the table.*Nothing was changed`)
	d.Typed("route set archive --where false --backlog apply --dry-run --json", `(?s)"effects".*will be discarded.*"result"`)
	d.Typed("route set archive --table other --dry-run", `(?s)40 waiting messages will go to the new destination.*will create the table`)
	d.Typed("route delete archive", `\(40 waiting, 0 failed\)\? This cannot be undone`)

	file := "routes: [{name: archive, from: t, to: '" + d.db.URL() + "', username: " + routedb.User + ", where: 'false'}]"
	d.Keepmq("! 40 waiting messages will be kept", "diff", "-f", d.File("fleet.yaml", withCA(file, d.db.CA)))
	d.Keepmq("! Route archive has 40 waiting messages", "diff", "-f", d.File("fleet.yaml", "limits: {org.queue: 200}"))
	d.Typed("limit set org.queue=200", "Route archive has 40 waiting messages.*would hold 10 of")
	d.Typed("limit unset org.queue", "org.queue")

	d.Typed("route set archive --where false", `(?s)40 waiting messages will be kept.*Changed route archive`)
	d.Typed("route enable archive", "resumed")
	d.hasAcknowledged()
	d.Env = nil
	d.Typed("route set archive --no-where", "^Changed")
}

// withCA adds a field to the only route of a file.
func withCA(file, ca string) string {
	return strings.TrimSuffix(file, "}]") + `, ca: "` + strings.ReplaceAll(ca, "\n", `\n`) + `"}]`
}

// The alert's commands work as they are written, also after a crash.
func TestAlertNamesTheChoices(t *testing.T) {
	t.Parallel()
	d := newRouteFixture(t, filepath.Join(t.TempDir(), "data"))
	d.number(5)
	d.drained()
	d.Server.Kill()
	d.db.Exec("ALTER TABLE messages RENAME topic TO subject; ALTER TABLE messages ALTER subject DROP NOT NULL")
	d.Start()
	d.number(5)
	var summary string
	d.Await("the alert is raised", func() bool {
		summary = d.Alert("plain1", "route.changed")
		return summary != ""
	})
	commands := regexp.MustCompile("`keepmq ([^`]+)`").FindAllStringSubmatch(summary, -1)
	if len(commands) != 2 || d.status().Lag < 5 {
		t.Fatalf("the alert says %q, and the status is %+v", summary, d.status())
	}
	d.Typed(commands[0][1], "try again")
	d.Typed(commands[1][1], "goes on")
	d.hasAcknowledged()
	d.Typed("route show archive", "Not stored: +topic")
	d.Typed("audit list", "route.accept")
}

// Equal readings of one burst stay apart, and a client cannot state the time of arrival.
func TestBacklogKeepsItsTimes(t *testing.T) {
	t.Parallel()
	d := newRouteFixture(t, filepath.Join(t.TempDir(), "data"))
	d.Typed("type create tank --events tank/{device}", "")
	d.Typed("route create convert --from t --to topic:tank/a --transform {\"litres\":1}", "Created")
	d.Typed("route create after --from tank/a --to "+d.db.URL()+" --table after --username "+routedb.User+" --authority "+d.db.CAFile, "Created")
	d.Typed("route disable convert", "paused")

	const burst = 20
	forged := mqtt.Properties{UserProperties: []mqtt.UserProperty{{Key: mqtt.ReceivedProperty, Value: time.Now().Add(-time.Hour).Format(time.RFC3339)}}}
	before := time.Now().Truncate(time.Millisecond)
	c, _ := d.Raw(d.Someone("publisher"), mqtt.V5, true, 0)
	defer c.Close()
	for id := range uint16(burst) {
		c.Write(&mqtt.Publish{PacketID: id + 1, QoS: 1, Topic: []byte("t"), Payload: []byte("1"), Carried: forged.Carried()})
	}
	for range burst {
		if ack, ok := c.Next().(*mqtt.Ack); !ok || ack.Code != mqtt.Success {
			t.Fatalf("got %+v", ack)
		}
	}
	after := time.Now()
	d.Await("the backlog is no longer fresh", func() bool { return time.Since(after) > 1500*time.Millisecond })
	d.Typed("route enable convert", "resumed")

	var readings struct{ Items []struct{ Time time.Time } }
	d.Await("the history has the backlog", func() bool {
		err := d.API.Do(http.MethodGet, "/orgs/plain1/readings?device=tank:a&channel=litres", nil, &readings)
		return err == nil && len(readings.Items) == burst
	})
	for _, r := range readings.Items {
		if r.Time.Before(before) || r.Time.After(after.Add(time.Millisecond)) {
			t.Errorf("a reading is at %v, and was sent from %v to %v", r.Time, before, after)
		}
	}
	d.drained()
	d.Await("the second route has stored them", func() bool { return len(d.db.Column("time", "after")) == burst })
	if direct, passed := d.db.Column("time", "messages"), d.db.Column("time", "after"); !slices.Equal(direct, passed) {
		t.Errorf("received at %v, and stored with %v", direct, passed)
	}
}
