package destinationtest

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/influx"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// An influxDatabase is a fixture that can be queried.
type influxDatabase struct {
	fixture
	server routedb.Influx
	name   string
}

func newInfluxDatabase(t *testing.T, s routedb.Influx) influxDatabase {
	db := influxDatabase{server: s, name: uniqueName()}
	db.fixture = fixture{t: t, kind: influx.Kind, config: newConfig("influxdb://" + s.Address + "/" + db.name)}
	db.config.Options = destination.Options{Username: routedb.InfluxUser, CA: routedb.Keys().Certificate}
	db.config.Secret = secret.New(routedb.InfluxPassword)
	db.rows("CREATE DATABASE " + db.name + " WITH DURATION 30d")
	db.spoil = func(m *destination.Message) { m.Readings = []reading.Value{{Channel: "old", Time: 1}} }
	db.arrived = func() (all []arrival) {
		for _, row := range db.rows("SELECT n, topic, device FROM readings") {
			nanos, n := require.Value(row[0].(json.Number).Int64()), require.Value(row[1].(json.Number).Int64())
			all = append(all, arrival{N: int(n), Topic: row[2].(string), Device: row[3].(string), Millis: nanos / 1e6})
		}
		return all
	}
	return db
}

func (db influxDatabase) rows(statement string) [][]any {
	return require.Value(db.server.Query(limited(db.t), db.name, statement))
}

// wantRows compares the rows of a statement, without their first column if skipTime is set.
func (db influxDatabase) wantRows(statement string, skipTime bool, want ...string) {
	db.t.Helper()
	var got []string
	for _, row := range db.rows(statement) {
		if skipTime {
			row = row[1:]
		}
		got = append(got, fmt.Sprint(row))
	}
	if !slices.Equal(got, want) {
		db.t.Errorf("%s:\n got %q\nwant %q", statement, got, want)
	}
}

// behind puts a handler in the server's place.
func (db influxDatabase) behind(handler http.Handler) influxDatabase {
	front := httptest.NewUnstartedServer(handler)
	front.TLS = routedb.ServerTLS()
	front.StartTLS()
	db.t.Cleanup(front.Close)
	db.config.URL = require.Value(url.Parse("influxdb2://" + front.Listener.Addr().String() + "/" + db.name + "?org=a%26b"))
	db.config.Options.Username = ""
	return db
}

// asVersion2 translates the write endpoint of version 2, which Debian's InfluxDB lacks.
func (db influxDatabase) asVersion2() influxDatabase {
	return db.behind(&httputil.ReverseProxy{Transport: db.server.Client.Transport, Rewrite: func(r *httputil.ProxyRequest) {
		query := r.In.URL.Query()
		token, ok := strings.CutPrefix(r.In.Header.Get("Authorization"), "Token ")
		if !ok || r.In.URL.Path != "/api/v2/write" || query.Get("org") != "a&b" {
			db.t.Errorf("not a request of version 2: %v", r.In.URL)
		}
		r.Out.URL = &url.URL{Scheme: "https", Host: db.server.Address, Path: "/write", RawQuery: "db=" + query.Get("bucket")}
		r.Out.SetBasicAuth(routedb.InfluxUser, token)
	}})
}

func TestInflux(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	s := routedb.StartInflux(t)
	runAll(t, map[string]func(*testing.T){
		"contract":  func(t *testing.T) { contract(t, func(t *testing.T) fixture { return newInfluxDatabase(t, s).fixture }) },
		"version 2": func(t *testing.T) { rejects(t, newInfluxDatabase(t, s).asVersion2().fixture) },
		"escaping":  func(t *testing.T) { influxEscaping(newInfluxDatabase(t, s)) },
		"values":    func(t *testing.T) { influxValues(newInfluxDatabase(t, s)) },
		"typed":     func(t *testing.T) { influxTypedFields(newInfluxDatabase(t, s)) },
		"shared":    func(t *testing.T) { influxSharedFields(newInfluxDatabase(t, s)) },
		"repeats":   func(t *testing.T) { influxRepeats(newInfluxDatabase(t, s)) },
		"limits":    func(t *testing.T) { influxLimits(newInfluxDatabase(t, s)) },
		"answers":   func(t *testing.T) { influxAnswers(newInfluxDatabase(t, s)) },
	})
}

func influxEscaping(db influxDatabase) {
	db.config.Options.Table = "my readings,x"
	text := "a\" b=1\nother x=1\\"
	odd := withReadings(1, reading.Value{Channel: `a b,c=d\e ü`, Text: text}, reading.Value{Channel: "time", Number: 2})
	odd.Topic = `a b,c="d\e`
	batch := []destination.Message{odd, message(2), message(3), withReadings(4, reading.Value{Channel: "a\nb"}), withReadings(5, reading.Value{Channel: `a"`})}
	batch[1].Topic, batch[2].Topic = `ends in\`, "two\nlines"
	db.deliver(map[int]string{1: "backslash", 2: "control character", 3: "control character", 4: "quotation mark"}, batch...)
	db.wantRows("SHOW MEASUREMENTS", false, "[my readings,x]")
	db.wantRows("SHOW FIELD KEYS", false, `[a b,c=d\e ü_text string]`, "[time_ float]")
	db.wantRows(`SELECT * FROM "my readings,x"`, true, `[a" b=1\nother x=1\ d1 pump 2 a b,c="d\e]`)
}

func influxValues(db influxDatabase) {
	number := func(n int, value float64) destination.Message {
		return withReadings(n, reading.Value{Channel: "v", Number: value})
	}
	db.deliver(map[int]string{2: "is NaN", 3: "is +Inf", 4: "no readings"},
		number(1, 20), number(2, 20.5), number(3, math.NaN()), number(4, math.Inf(1)), withReadings(5),
		withReadings(6, reading.Value{Channel: "v", Number: 1 << 53, Residue: 1}),
		withReadings(7, reading.Value{Channel: "v", Text: "has a field of its own"}),
		number(8, 1e100))
	db.wantRows("SELECT v, v_digits FROM readings", true, "[20 <nil>]", "[20.5 <nil>]", "[9007199254740992 9007199254740993]", "[1e+100 <nil>]")

	own := reading.Value{Channel: "own", Number: 1, Time: start.UnixMilli() - 5, Nanos: 17}
	db.deliver(nil, withReadings(9, own, reading.Value{Channel: "own", Number: 2}))
	db.wantRows("SELECT own FROM readings", false, fmt.Sprintf("[%d 1]", start.UnixNano()-5e6+17), fmt.Sprintf("[%d 2]", start.UnixNano()+9))
}

func influxTypedFields(db influxDatabase) {
	db.deliver(nil, withReadings(1, reading.Value{Channel: "v", Text: "online"}, reading.Value{Channel: "device", Text: "x"}))
	m := withReadings(2)
	for _, channel := range []string{"v", "v_text", "v_text_", "v_digits", "device", "device_", "device_type", "topic"} {
		m.Readings = append(m.Readings, reading.Value{Channel: channel, Number: 1})
	}
	db.deliver(nil, m)
	db.wantRows("SHOW FIELD KEYS", false, "[device_ float]", "[device__ float]", "[device_text string]", "[device_type_ float]",
		"[topic_ float]", "[v float]", "[v_digits_ float]", "[v_text string]", "[v_text_ float]", "[v_text__ float]")
	db.wantRows("SELECT v FROM readings WHERE device = 'd2'", true, "[1]")
}

// Only the readings that InfluxDB refuses get other names, and not their neighbours in the message.
func influxSharedFields(db influxDatabase) {
	db.config.Options.Fields = destination.SharedFields
	state := reading.Value{Channel: "state", Text: "on"}
	db.deliver(nil, withReadings(1, state, reading.Value{Channel: "v", Text: "online"}, reading.Value{Channel: "n", Number: 1}))
	batch := []destination.Message{
		withReadings(2, state, reading.Value{Channel: "v", Number: 2}),
		withReadings(3, state, reading.Value{Channel: "v", Number: 3}, reading.Value{Channel: "n", Text: "unavailable"}),
		withReadings(4, reading.Value{Channel: "v", Text: "offline"}, reading.Value{Channel: "device", Text: "x"}),
		withReadings(5, reading.Value{Channel: "long", Text: strings.Repeat("x", 200_000)}),
	}
	db.deliver(map[int]string{3: "413"}, batch...)
	db.wantRows("SELECT state, v, v_number, n_text, device_ FROM readings", true,
		"[on online <nil> <nil> <nil>]", "[on <nil> 2 <nil> <nil>]", "[on <nil> 3 unavailable <nil>]", "[<nil> offline <nil> <nil> x]")
}

// A repeat overwrites its point, but two messages of one device in one millisecond keep theirs.
func influxRepeats(db influxDatabase) {
	batch := []destination.Message{message(1), message(4), message(7), message(7)}
	batch[2].Offset, batch[3].Offset, batch[3].ID = 0, 0, "another with QoS 0"
	db.deliver(nil, batch...)
	db.deliver(nil, batch[1:]...)
	db.wantRows("SELECT count(n) FROM readings", true, "[4]")
}

func influxLimits(db influxDatabase) {
	large := withReadings(2, reading.Value{Channel: "long", Text: strings.Repeat("x", 200_000)})
	old := message(3)
	old.Time = start.AddDate(0, -3, 0)
	db.deliver(map[int]string{1: "413", 2: "beyond retention policy"}, message(1), large, old, message(4))
	db.holds(message(1), message(4))

	f, proxy := db.through()
	d, _ := f.open()
	proxy.Before(50, faultproxy.Replies, proxy.Cut)
	if reasons := f.write(d, 500, slices.Repeat([]destination.Message{old}, 500)...); len(reasons) != 500 {
		db.t.Errorf("%d of 500 old messages were rejected", len(reasons))
	}

	proxy.Resume()
	proxy.Delay(20 * time.Millisecond) // one request after another would take over a minute
	db.config.Options.Fields = destination.SharedFields
	db.deliver(nil, withReadings(5, reading.Value{Channel: "taken", Text: "by another route"}))
	conflicting := messages(1, 1000)
	for i := range conflicting {
		conflicting[i].Readings[0].Channel = "taken"
	}
	if reasons := f.write(d, 1000, conflicting...); len(reasons) != 1000 {
		db.t.Errorf("%d of 1000 messages of the wrong type were rejected", len(reasons))
	}

	db.config.URL.RawQuery = "rp=missing"
	db.failsToOpen("retention policy not found")
	db.config.URL.Path = "/missing"
	db.failsToOpen("database not found")
}

// Only what may be a message's fault rejects it, for the route to judge, and only 204 means that it is stored.
func influxAnswers(db influxDatabase) {
	for _, c := range []struct {
		status  int
		body    string
		rejects bool
	}{
		{500, `{"message": "unexpected error writing points to database: field type conflict"}`, true},
		{422, `{"message": "failure writing points to database: partial write"}`, true},
		{400, `{"message": "Please provide either orgID or org"}`, true},
		{500, `{"error": "engine: cache-max-memory-size exceeded"}`, true},
		{401, `{"message": "wrong token ` + routedb.InfluxPassword + `"}`, false},
		{429, "", false}, {307, "", false}, {200, "<html>Sign in</html>", false},
	} {
		f := db.behind(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength == 0 {
				w.WriteHeader(http.StatusNoContent)
				return
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			require.Value(io.WriteString(w, c.body))
		}))
		if c.rejects {
			f.deliver(map[int]string{0: fmt.Sprint(c.status)}, message(1))
			continue
		}
		d, _ := f.open()
		f.wantError(d.Write(limited(db.t), destination.Batch{Messages: messages(1, 1)}), fmt.Sprint(c.status))
	}
}

func TestInfluxNeedsTLS(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request came without TLS") }))
	defer plain.Close()
	fixture{t: t, kind: influx.Kind, config: newConfig("influxdb://" + plain.Listener.Addr().String() + "/plant")}.failsToOpen("does not use TLS")
}

func TestInfluxCheck(t *testing.T) {
	user := destination.Options{Username: "u"}
	runChecks(t, influx.Kind, []checkCase{
		{"influxdb://localhost/plant?rp=week", user, ""},
		{"influxdb2://localhost:443/plant/week?org=acme", destination.Options{Layout: destination.Readings}, ""},
		{"influxdb://localhost", user, "name a database"},
		{"influxdb://localhost/plant?precision=s", user, `parameter "precision"`},
		{"influxdb://localhost/plant", destination.Options{}, "use influxdb2://"},
		{"influxdb2://localhost/plant", user, "no username"},
		{"influxdb2://localhost/plant", destination.Options{Table: "#comment"}, "measurement"},
		{"influxdb2://localhost/plant", destination.Options{Layout: destination.Raw}, "only the layout readings"},
	})
}
