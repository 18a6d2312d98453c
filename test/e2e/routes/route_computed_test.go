package routes

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// A route writes the same computed values as the history has: of one message, of inputs in separate messages, and of a running total.
func TestComputedChannelsReachTheDatabase(t *testing.T) {
	t.Parallel()
	d := newRouteFixture(t, filepath.Join(t.TempDir(), "data"))
	d.Typed("type create meter --events meter/{device}", "")
	d.Typed("type channel meter total --formula p1+p2", "")
	destination := " --to " + d.db.URL() + " --username " + routedb.User + " --authority " + d.db.CAFile
	d.Typed("route create all --from meter/# --layout readings --table readings"+destination, "Created")
	c, _ := d.Raw(d.Someone("publisher"), mqtt.V5, true, 0)
	defer c.Close()
	start := time.Now().Add(-time.Minute).Unix()
	send := func(second int64, fields string) {
		t.Helper()
		c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("meter/a"), Payload: fmt.Appendf(nil, `{"ts": %d, %s}`, start+second, fields)})
		if p := c.Acknowledgement(); p == nil || p.Code != mqtt.Success {
			t.Fatalf("got %+v", p)
		}
	}
	await := func(want ...string) {
		t.Helper()
		d.Await(fmt.Sprint("the table has ", want), func() bool {
			rows := d.db.Column("channel || '=' || value", "readings")
			rows = slices.DeleteFunc(rows, func(row string) bool { return row[0] == 'p' })
			slices.Sort(rows)
			return slices.Equal(rows, want)
		})
	}
	send(0, `"p1": 1, "p2": 2`)
	send(10, `"p1": 5`)
	d.Await("the route has made its table", func() bool {
		var r keepmq.Route
		d.API.Call(http.MethodGet, "/orgs/plain1/routes/all", nil, &r)
		return r.Status.Delivered > 0
	})
	await("total=3", "total=7")
	d.Typed("type channel meter used --formula ($previous(used)??0)+p1", "")
	send(20, `"p1": 1, "p2": 7`)
	send(30, `"p1": 2, "p2": 7`)
	await("total=3", "total=7", "total=8", "total=9", "used=1", "used=3")
}
