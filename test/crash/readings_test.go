package crash

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	promapi "github.com/prometheus/client_golang/api"
	prom "github.com/prometheus/client_golang/api/prometheus/v1"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/mailbox"
)

// newFleetDesk returns a desk whose commands go to the first organisation, which has devices.
func newFleetDesk(t *testing.T, args ...string) *desk {
	d := newDesk(t, filepath.Join(t.TempDir(), "data"), args...)
	d.org, d.welcome = d.s.Org, d.s.Welcome
	d.keepmq("", "limit", "preset", "installation")
	return d
}

// send publishes events of sensor-1, and waits until each is acknowledged.
func (d *desk) send(payloads ...string) {
	d.t.Helper()
	device := d.welcome.Device
	c, _ := d.raw(account{"d:" + d.org + ":" + device.Type + ":" + device.ID, "use-token-auth", device.Token}, mqtt.V5, true, 0)
	defer c.close()
	for _, p := range payloads {
		c.write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("iot-2/evt/status/fmt/json"), Payload: []byte(p)})
		if ack := c.acknowledgement(); ack == nil || ack.Code != mqtt.Success {
			d.t.Fatalf("%.50s: %+v", p, ack)
		}
	}
}

// recorded waits for at least n readings of a channel, and returns their values.
func (d *desk) recorded(device, channel string, n int) (values []float64) {
	d.t.Helper()
	var l struct{ Items []struct{ Value float64 } }
	d.await(fmt.Sprint(channel, " has readings: ", n), func() bool {
		return d.api.Do(http.MethodGet, "/orgs/"+d.org+"/readings?device="+device+"&channel="+channel, nil, &l) == nil && len(l.Items) >= n
	})
	for _, x := range l.Items {
		values = append(values, x.Value)
	}
	return values
}

func (d *desk) file(name, content string) string {
	name = filepath.Join(d.home, name)
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		d.t.Fatal(err)
	}
	return name
}

func TestReadingsSurviveKills(t *testing.T) {
	d, sent := newFleetDesk(t), 0
	for round := range 6 {
		var events []string
		for range 50 + 37*round {
			events, sent = append(events, fmt.Sprintf(`{"n":%d}`, sent)), sent+1
		}
		d.send(events...)
		d.s.Kill()
		d.start()
		if round == 3 { // which ends the recorder's session, so that its offsets start over
			d.recorded("sensor-1", "n", sent)
			d.keepmq("Deleted", "org", "reset", d.org, "--yes")
			d.await("recording resumes", func() bool {
				d.send(`{"probe":1}`)
				return d.api.Do(http.MethodGet, "/orgs/"+d.org+"/readings?device=sensor-1&channel=probe", nil, nil) == nil
			})
		}
	}
	for i, v := range d.recorded("sensor-1", "n", sent) {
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
	d := newFleetDesk(t)
	at := time.Now().Add(-time.Hour).Truncate(5 * time.Minute).Unix()
	flood := map[int]int{}
	for i := range 10_000 {
		flood[i] = 1
	}
	many, _ := json.Marshal(flood)
	d.send(fmt.Sprintf(`{"celsius":22,"ts":%d}`, at+60), fmt.Sprintf(`{"celsius":21,"note":"=cmd()","ts":%d}`, at), `{"end":0,"bad":NaN}`, string(many), `{"end":1}`)
	d.recorded("sensor-1", "end", 2)
	d.keepmq(`21\.5 +21 +22 +2\n`, "history", "query", "sensor-1", "celsius", "--since", "24h", "--step", "5m")
	d.keepmq(`(?s)celsius,21\n.*celsius,22\n.*note,'=cmd`, "history", "export", "sensor-1", "--since", "7d", "--format", "csv")
	d.await("the owner is told", func() bool { return d.told("may have 2,000") })
	file := filepath.Join(d.home, "out")
	d.keepmq("^$", "history", "export", "sensor-1", "celsius", "--format", "parquet", "--file", file)
	if rows, err := parquet.ReadFile[parquetRow](file); err != nil || len(rows) != 2 || *rows[0].Value != 21 || rows[0].Time != at*1000 {
		t.Errorf("Parquet: %+v, %v", rows, err)
	}
	d.keepmq("^$", "history", "export", "sensor-1", "note", "--file", file)
	d.keepmq("Deleted", "history", "delete", "sensor-1", "--yes")
	d.keepmq("Imported 1 ", "history", "import", file)
	d.keepmq(`^DEVICE.*\n.* note +=cmd\(\) .*\n$`, "history", "list")

	file = d.file("old.csv", "Zeit;Device;kWh\r\n03/04/2021 10:00;sensor-1;1,5\r\n03/04/2021 11:00;sensor-1;2,5\r\n")
	d.keepmq(`(?s)day first \(dmy\) or month first.*nothing was imported`, "history", "import", file)
	d.keepmq("Imported 2 ", "history", "import", file, "--dates", "dmy", "--zone", "UTC")
	d.keepmq("must not shrink", "history", "set", "--hour-days", "3")
	d.keepmq("7 days", "history", "set", "--raw-days", "7")
	d.keepmq(`2021-04-0.* 2 +1\.5 +2\.5 +2\n`, "history", "query", "sensor-1", "kWh", "--since", "2021-01-01", "--step", "1d")
	d.keepmq("not found", "history", "import", d.file("x.csv", "time,device,a\n2024-01-01,sensor-1,1\n2024-01-01,zebra,1"))
	d.keepmq("has no channel", "history", "query", "sensor-1", "a")

	d.org = "plain1"
	d.keepmq("history is off", "history", "query", "t", "value")
	d.keepmq("enabled", "history", "enable", "--topic", "t")
	d.publish(3)
	d.recorded("t", "value", 3)
}

// Prometheus' client sends the requests that Grafana sends.
func TestPromQL(t *testing.T) {
	d := newFleetDesk(t)
	at := time.Now().Add(-2 * time.Hour).Truncate(time.Hour)
	d.send(fmt.Sprintf(`[{"motor":{"rpm":10},"ts":%d},{"motor":{"rpm":30},"ts":%d}]`, at.Unix(), at.Unix()+60))
	d.recorded("sensor-1", "motor.rpm", 2)
	as := func(org, key, token string) prom.API {
		c, _ := promapi.NewClient(promapi.Config{RoundTripper: &http.Transport{TLSClientConfig: d.s.TLS()},
			Address: fmt.Sprintf("https://%s:%s@localhost:%d/api/v1/orgs/%s/prometheus", key, token, d.s.HTTPSPort, org)})
		return prom.NewAPI(c)
	}
	says := func(want string) func(any, prom.Warnings, prom.Infos, error) {
		return func(got any, _ prom.Warnings, _ prom.Infos, err error) {
			if t.Helper(); !strings.Contains(fmt.Sprintf("<%v> %v", got, err), want) {
				t.Errorf("%v, %v; want %s", got, err, want)
			}
		}
	}
	ctx, app, end := t.Context(), d.welcome.Application, at.Add(time.Minute)
	api := as(d.org, app.Key, app.Token)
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
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/groups", map[string]any{"id": "g"}, nil)
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/apps", map[string]any{"limited": true, "groups": []string{"g"}}, &limited)
	says("<> <nil>")(as(d.org, limited.Key, limited.Token).Query(ctx, "motor_rpm", at))
	d.api.Call(http.MethodPatch, "/orgs/"+d.org+"/groups/g/devices", map[string]any{"add": []any{map[string]string{"type": "sensor", "id": "sensor-1"}}}, nil)
	says("=> 10 ")(as(d.org, limited.Key, limited.Token).Query(ctx, "motor_rpm", at))
	d.keepmq("Deleted", "app", "delete", app.Key, "--yes")
	says("401")(api.Query(ctx, "motor_rpm", at))
}

func TestAlarmRingsOnce(t *testing.T) {
	mail := mailbox.New(t, mailbox.Options{})
	d := newFleetDesk(t, "--config", mail.Config(t))
	d.api.Call(http.MethodPut, "/orgs/"+d.org+"/alert-emails", map[string]any{"emails": []string{"ann@example.com"}}, nil)
	d.keepmq("give one condition", "alarm", "create", "Nothing", "--channel", "celsius")
	d.keepmq("celsius above 30 for 1s", "alarm", "create", "Too warm", "--channel", "celsius", "--above", "30", "--for", "1s")
	var board *wire
	listen := func() {
		board, _ = d.raw(account{"a:" + d.org + ":board", d.welcome.Application.Key, d.welcome.Application.Token}, mqtt.V5, true, 0)
		t.Cleanup(board.close)
		board.write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "iot-2/type/+/id/+/alarm"}}})
		board.next()
	}
	hears := func(state string) string {
		for {
			var a struct{ ID, State string }
			if p, ok := board.next().(*mqtt.Publish); !ok || json.Unmarshal(p.Payload, &a) != nil {
				t.Fatalf("no alarm became %s:\n%s", state, d.s.Log())
			} else if a.State == state {
				return a.ID
			}
		}
	}
	listen()
	d.send(`{"celsius":31}`)
	id := hears("active")
	if l := mail.Next(t, "ann@example.com", 0); !strings.Contains(l.Text, "Too warm") {
		t.Errorf("e-mail: %s", l.Text)
	}
	d.s.Kill()
	d.start()
	listen()
	d.send(`{"celsius":32}`)
	d.keepmq("not found", "alarm", "ack", id, "--org", "plain1")
	d.keepmq("Acknowledged", "alarm", "ack", id, "--comment", "window opened")
	hears("acknowledged")
	d.keepmq(id+" +acknowledged .*window opened", "alarm", "list")
	d.send(`{"celsius":20}`)
	hears("cleared")
	followUp := mail.Next(t, "ann@example.com", 1)
	if !strings.Contains(followUp.Subject, "cleared") { // the crash may have made the first one go out again
		followUp = mail.Next(t, "ann@example.com", 2)
	}
	if followUp.Subject != "KeepMQ alarm cleared: Too warm on sensor:sensor-1, celsius 20" || !strings.Contains(followUp.Text, "/alarms/"+id) {
		t.Errorf("e-mail %q: %s", followUp.Subject, followUp.Text)
	}
	d.keepmq("^ID.*\n"+id+" +cleared .*\n$", "alarm", "list", "--all")
	d.keepmq("silent for 1s", "alarm", "create", "Offline", "--channel", "celsius", "--silent", "1s")
	hears("active")
	d.keepmq("Deleted", "alarm", "delete", "Offline", "--yes")
	hears("cleared")
}
