package history

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	promapi "github.com/prometheus/client_golang/api"
	prom "github.com/prometheus/client_golang/api/prometheus/v1"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func TestReadingsSurviveKills(t *testing.T) {
	t.Parallel()
	d, sent := fixture.NewFleet(t), 0
	for round := range 6 {
		var events []string
		for range 50 + 37*round {
			events, sent = append(events, fmt.Sprintf(`{"n":%d}`, sent)), sent+1
		}
		d.Send(events...)
		d.Server.Kill()
		d.Start()
		if round == 3 { // which ends the recorder's session, so that its offsets start over
			d.Recorded("sensor-1", "n", sent)
			d.Keepmq("Deleted", "org", "reset", d.Org, "--yes")
			d.Await("recording resumes", func() bool {
				d.Send(`{"probe":1}`)
				return d.API.Do(http.MethodGet, "/orgs/"+d.Org+"/readings?device=sensor-1&channel=probe", nil, nil) == nil
			})
		}
	}
	for i, v := range d.Recorded("sensor-1", "n", sent) {
		if int(v) != i {
			t.Fatalf("reading %d of %d is %v", i, sent, v)
		}
	}
}

type parquetRow struct {
	Time  int64    `parquet:"time"`
	Value *float64 `parquet:"value,optional"`
}

func TestReadingCommands(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	at := time.Now().Add(-time.Hour).Truncate(5 * time.Minute).Unix()
	flood := map[int]int{}
	for i := range 10_000 {
		flood[i] = 1
	}
	many, _ := json.Marshal(flood)
	d.Send(fmt.Sprintf(`{"celsius":22,"ts":%d}`, at+60), fmt.Sprintf(`{"celsius":21,"note":"=cmd()","ts":%d}`, at), `{"end":0,"bad":NaN}`, string(many), `{"end":1}`)
	d.Recorded("sensor-1", "end", 2)
	d.Keepmq(`21\.8 +21 +22 +2\n`, "history", "query", "sensor-1", "celsius", "--since", "24h", "--step", "5m")
	d.Keepmq(`21\.5 +21 +22 +2\n`, "history", "query", "sensor-1", "celsius", "--since", "24h", "--step", "5m", "--average", "readings")
	d.Keepmq(`(?s)celsius,21\n.*celsius,22\n.*note,'=cmd`, "history", "export", "sensor-1", "--since", "7d", "--format", "csv")
	d.Await("the owner is told", func() bool { return d.Told("may have 2,000") })
	file := filepath.Join(d.Home, "out")
	d.Keepmq("^$", "history", "export", "sensor-1", "celsius", "--format", "parquet", "--out", file)
	if rows, err := parquet.ReadFile[parquetRow](file); err != nil || len(rows) != 2 || *rows[0].Value != 21 || rows[0].Time != at*1000 {
		t.Errorf("Parquet: %+v, %v", rows, err)
	}
	d.Keepmq("^$", "history", "export", "sensor-1", "note", "--out", file)
	d.Keepmq("Deleted", "history", "delete", "sensor-1", "--yes")
	d.Keepmq("Imported 1 ", "history", "import", file)
	d.Keepmq(`^DEVICE.*\n.* note +=cmd\(\) .*\n$`, "history", "list")

	file = d.File("old.csv", "Zeit;Device;kWh\r\n03/04/2021 10:00;sensor-1;1,5\r\n03/04/2021 11:00;sensor-1;2,5\r\n")
	d.Keepmq(`(?s)day first \(dmy\) or month first.*nothing was imported`, "history", "import", file)
	d.Keepmq("Imported 2 ", "history", "import", file, "--dates", "dmy", "--zone", "UTC")
	d.Keepmq("must not shrink", "history", "set", "--hour-days", "3", "--yes")
	d.Keepmq("7 days", "history", "set", "--raw-days", "7", "--yes")
	d.Keepmq(`2021-04-0.* 2 +1\.5 +2\.5 +2\n`, "history", "query", "sensor-1", "kWh", "--since", "2021-01-01", "--step", "1d", "--average", "readings")
	d.Keepmq("not found", "history", "import", d.File("x.csv", "time,device,a\n2024-01-01T00:00:00Z,sensor-1,1\n2024-01-01T00:00:00Z,zebra,1"))
	d.Keepmq("has no channel", "history", "query", "sensor-1", "a")

	d.Org = "plain1"
	d.Typed("history disable", "")
	d.Keepmq("history is off", "history", "query", "t", "value")
	d.Keepmq("enabled", "history", "enable", "--topic", "t")
	d.Publish(3)
	d.Recorded("t", "value", 3)
}

// Prometheus' client sends the requests that Grafana sends.
func TestPromQL(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	at := time.Now().Add(-2 * time.Hour).Truncate(time.Hour)
	d.Send(fmt.Sprintf(`[{"motor":{"rpm":10},"ts":%d},{"motor":{"rpm":30},"ts":%d}]`, at.Unix(), at.Unix()+60))
	d.Recorded("sensor-1", "motor.rpm", 2)
	as := func(org, key, token string) prom.API {
		c, _ := promapi.NewClient(promapi.Config{RoundTripper: &http.Transport{TLSClientConfig: d.Server.TLS()},
			Address: fmt.Sprintf("https://%s:%s@localhost:%d/api/v1/orgs/%s/prometheus", key, token, d.Server.HTTPSPort, org)})
		return prom.NewAPI(c)
	}
	says := func(want string) func(any, prom.Warnings, prom.Infos, error) {
		return func(got any, _ prom.Warnings, _ prom.Infos, err error) {
			if t.Helper(); !strings.Contains(fmt.Sprintf("<%v> %v", got, err), want) {
				t.Errorf("%v, %v; want %s", got, err, want)
			}
		}
	}
	ctx, app, end := t.Context(), d.Initial.Application, at.Add(time.Minute)
	api := as(d.Org, app.Key, app.Token)
	says("scalar: 2")(api.Query(ctx, "1+1", at))
	says(`{device="sensor-1"} => 20 `)(api.Query(ctx, "sum by (device) (avg_over_time(motor_rpm[5m]))", end))
	says("=> 30 ")(api.Query(ctx, `motor_rpm{step="1h", aggregate="max"}`, at))
	says(fmt.Sprintf("10 @[%d]\n30 @", at.Unix()))(api.QueryRange(ctx, "motor_rpm", prom.Range{Start: at, End: end, Step: time.Minute}))
	says("[motor_rpm]")(api.LabelValues(ctx, "__name__", nil, at, end))
	says("channel")(api.LabelNames(ctx, nil, at, end))
	says(`channel="motor.rpm"`)(api.Series(ctx, []string{`{device=~"sens.*"}`}, at, end))
	says("bad_data")(api.Query(ctx, "sum(", at))
	says("404")(as("plain1", app.Key, app.Token).Query(ctx, "motor_rpm", at))

	var limited struct{ Key, Token string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/groups", map[string]any{"id": "g"}, nil)
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/apps", map[string]any{"limited": true, "groups": []string{"g"}}, &limited)
	says("<> <nil>")(as(d.Org, limited.Key, limited.Token).Query(ctx, "motor_rpm", at))
	d.API.Call(http.MethodPatch, "/orgs/"+d.Org+"/groups/g/devices", map[string]any{"add": []any{map[string]string{"type": "sensor", "id": "sensor-1"}}}, nil)
	says("=> 10 ")(as(d.Org, limited.Key, limited.Token).Query(ctx, "motor_rpm", at))
	d.Keepmq("Deleted", "app", "delete", app.Key, "--yes")
	says("401")(api.Query(ctx, "motor_rpm", at))
}

func TestAlarmRingsOnce(t *testing.T) {
	t.Parallel()
	mail := mailbox.New(t, mailbox.Options{})
	d := fixture.NewFleet(t, "--config", mail.Config(t))
	d.API.Call(http.MethodPut, "/orgs/"+d.Org+"/alert-emails", map[string]any{"emails": []string{"ann@example.com"}}, nil)
	d.Keepmq("give one condition", "alarm", "rule", "create", "Nothing", "--channel", "celsius")
	d.Keepmq("celsius above 30 for 1s", "alarm", "rule", "create", "Too warm", "--channel", "celsius", "--above", "30", "--for", "1s")
	var board *fixture.Wire
	listen := func() {
		board, _ = d.Raw(fixture.Account{Client: "a:" + d.Org + ":board", User: d.Initial.Application.Key, Password: d.Initial.Application.Token}, mqtt.V5, true, 0)
		t.Cleanup(board.Close)
		board.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "iot-2/type/+/id/+/alarm"}}})
		board.Next()
	}
	hears := func(state string) string {
		for {
			var a struct{ ID, State string }
			if p, ok := board.Next().(*mqtt.Publish); !ok || json.Unmarshal(p.Payload, &a) != nil {
				t.Fatalf("no alarm became %s:\n%s", state, d.Server.Log())
			} else if a.State == state {
				return a.ID
			}
		}
	}
	listen()
	d.Send(`{"celsius":31}`)
	id := hears("active")
	if l := mail.Next(t, "ann@example.com", 0); !strings.Contains(l.Text, "Too warm") {
		t.Errorf("e-mail: %s", l.Text)
	}
	// A crash before the server has noted the delivery would make the e-mail go out again.
	var contacts struct{ Items []struct{ ID string } }
	d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/contacts", nil, &contacts)
	d.Await("the e-mail counts as delivered", func() bool {
		var deliveries struct{ Items []struct{ State string } }
		d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/contacts/"+contacts.Items[0].ID+"/deliveries", nil, &deliveries)
		for _, delivery := range deliveries.Items {
			if delivery.State == "waiting" {
				return false
			}
		}
		return len(deliveries.Items) > 0
	})
	d.Server.Kill()
	d.Start()
	listen()
	d.Send(`{"celsius":32}`)
	d.Keepmq("not found", "alarm", "ack", id, "--org", "plain1")
	d.Keepmq("Acknowledged", "alarm", "ack", id, "--comment", "window opened")
	hears("acknowledged")
	d.Keepmq(id+" +acknowledged .*window opened", "alarm", "list")
	d.Send(`{"celsius":20}`)
	hears("cleared")
	followUp := mail.Next(t, "ann@example.com", 1)
	if followUp.Subject != "KeepMQ alarm cleared: Too warm on sensor:sensor-1, celsius 20" || !strings.Contains(followUp.Text, "/alarms/"+id) {
		t.Errorf("e-mail %q: %s", followUp.Subject, followUp.Text)
	}
	d.Keepmq("^ID.*\n"+id+" +cleared .*\n$", "alarm", "list", "--all")
	d.Keepmq("silent for 1s", "alarm", "rule", "create", "Offline", "--channel", "celsius", "--silent", "1s")
	hears("active")
	d.Keepmq("Deleted", "alarm", "rule", "delete", "Offline", "--yes")
	hears("cleared")
}
