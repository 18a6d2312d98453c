package forwarding

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A world is a Service that runs on a real engine, and somebody who takes what it brings.
type world struct {
	*Service
	t        *testing.T
	db       store.DB
	dir      string
	ring     *keyring.Ring
	registry *registry.Registry
	engine   *partition.Local
	leaders  linktest.Leaders
	receiver *httptest.Server
	got      chan got
	stop     func()

	mu     sync.Mutex // guards status
	status int        // what the receiver answers
}

// A got is what has arrived.
type got struct {
	request string // method and address
	header  http.Header
	body    string
}

func start(t *testing.T) *world {
	t.Helper()
	ctx := context.Background()
	w := &world{t: t, dir: t.TempDir(), got: make(chan got, 1000), status: 200}
	base := registrytest.New(t)
	w.db = base.DB
	w.ring = base.Ring
	w.registry = base.Registry
	for _, org := range []auth.OrgID{ours, theirs} {
		_, err := w.registry.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
	}
	w.receiver = httptest.NewTLSServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.mu.Lock()
		status := w.status
		w.mu.Unlock()
		rw.WriteHeader(status)
		w.got <- got{r.Method + " " + r.URL.RequestURI(), r.Header, string(body)}
	}))
	t.Cleanup(w.receiver.Close)
	w.open()
	t.Cleanup(func() { w.close() })
	return w
}

func (w *world) answers(status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status = status
}

func (w *world) open() {
	ctx, cancel := context.WithCancel(context.Background())
	e, err := partition.OpenLocal(ctx, embedded.Options{Dir: w.dir, Log: slog.New(slog.DiscardHandler), Ended: func(engine.SessionID) {},
		Sealer: func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) { return w.ring.Sealer(ctx, org) }})
	must(w.t, err)
	w.engine = e
	guard := webhook.Guard{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	runner := delivery.New(delivery.Config{DB: w.db, Dial: w.leaders.Dial, Engine: e, Ring: w.ring, Log: slog.New(slog.NewTextHandler(w.t.Output(), nil))})
	w.Service = New(Config{DB: w.db, Devices: w.registry.Devices, Runner: runner, Guard: guard, Ring: w.ring, Web: safehttp.New(w.receiver.Client()), CheckURL: guard.CheckURL, Log: slog.New(slog.NewTextHandler(w.t.Output(), nil))})
	w.leaders.Serve = linktest.Hosting(delivery.Leader{Engine: e, Log: w.Log, Importers: []delivery.Importer{Ends{w.Web, guard}.Import}}.NewWorker)
	var run sync.WaitGroup
	run.Go(func() { runner.Run(ctx) })
	w.settled() // it has begun
	w.stop = func() {
		cancel()
		run.Wait()
	}
}

func (w *world) close() {
	w.stop()
	must(w.t, w.engine.Close())
}

// settled waits until what was changed is in effect, however slow the machine is.
func (w *world) settled() {
	w.Runner.Await(w.t.Context())
}

// publish returns when a message is kept.
func (w *world) publish(org auth.OrgID, name, payload string, qos byte) {
	w.t.Helper()
	n, err := topic.ParseName(name)
	must(w.t, err)
	done := make(chan error, 1)
	w.engine.Publish(w.t.Context(), &engine.Message{Org: org, Topic: n, Payload: []byte(payload), QoS: qos}, func(err error) { done <- err })
	must(w.t, <-done)
}

// next returns what arrives next.
func (w *world) next() got {
	w.t.Helper()
	select {
	case g := <-w.got:
		return g
	case <-time.After(30 * time.Second):
		w.t.Fatal("nothing has arrived")
		return got{}
	}
}

const (
	hot    = "iot-2/intf/5846cd7c6522050001db0e24/rule/5846cd7c6522050001db0e25/evt/trigger"
	trigge = `{"type":"device","typeId":"pump","instanceId":"p 1","logicalInterfaceId":"5846cd7c6522050001db0e24","ruleId":"5846cd7c6522050001db0e25","state":{"state":{"t":7,"said":"a \"b\""}}}`
)

// alsoOnLeaders runs a test without partitions, and with workers on their leaders.
func alsoOnLeaders(t *testing.T, test func(*testing.T, *world)) {
	t.Run("one partition", func(t *testing.T) { test(t, start(t)) })
	t.Run("leaders", func(t *testing.T) {
		w := start(t)
		must(t, w.engine.Repartition(t.Context(), ours, 3, engine.DeviceKey))
		test(t, w)
		w.stop()
		if n := w.leaders.HandOver(); n < 3 {
			t.Errorf("%d workers ran on leaders", n)
		}
	})
}

func TestAction(t *testing.T) { alsoOnLeaders(t, testAction) }

func testAction(t *testing.T, w *world) {
	ctx := t.Context()
	a, err := w.CreateAction(ctx, root, ours, Action{Item: Item{Name: "call"}, Enabled: true, Request: Request{URL: w.receiver.URL + "/{{id}}?of={{id}}", Method: "PUT", Username: "u", Password: "hidden-1",
		Headers: []Header{{"X-{{id2}}", "{{said}}"}}, Body: `{"t":{{t}},"said":"{{said}}","none":"{{none}}"}`},
		Triggers: []Trigger{{Item: Item{ID: "t1", Name: "of pumps"}, Enabled: true, Type: "pump", Variables: map[string]string{"id": "$event.instanceId", "id2": `"A"`, "t": "$state.t", "said": "$state.said"}},
			{Item: Item{ID: "t2", Name: "of valves"}, Enabled: true, Type: "valve"}, {Item: Item{ID: "t3", Name: "off"}}}})
	must(t, err)
	w.settled()
	w.publish(theirs, hot, trigge, 1)
	w.publish(ours, hot, trigge, 1)
	g := w.next()
	if g.request != "PUT /p%201?of=p%201" || g.body != `{"t":7,"said":"a \"b\"","none":""}` || g.header.Get("X-A") != `a "b"` || g.header.Get("Authorization") != httpsend.Basic("u", "hidden-1") || g.header.Get("Content-Type") != "application/json" {
		t.Errorf("got %+v", g)
	}
	_, err = w.UpdateAction(ctx, root, ours, a.ID, func(a *Action) error {
		a.Request.Body, a.Request.Headers, a.Triggers[0].Variables = "", nil, nil
		return nil
	})
	must(t, err)
	w.settled()
	w.publish(ours, hot, trigge, 1)
	if g := w.next(); g.body != trigge || g.request != "PUT /?of=" {
		t.Errorf("without a body: %+v", g)
	}
	var stored string
	must(t, w.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT body FROM outlet WHERE id = $1`, a.ID).Scan(&stored)
	}))
	if strings.Contains(stored, "hidden-1") || strings.Contains(stored, w.receiver.URL) {
		t.Errorf("in clear: %s", stored)
	}
	must(t, w.DeleteAction(ctx, root, ours, a.ID))
	w.settled()
	w.publish(ours, hot, trigge, 1)
	if s, err := w.engine.Stats(ctx, auth.Principal{Org: ours, Kind: auth.System, ID: "outlet"}); err != nil || s.Sessions != 0 {
		t.Errorf("after it was deleted: %+v, %v", s, err)
	}
}

// connect makes a connector for all events and states.
func (w *world) connect() Connector {
	w.t.Helper()
	r, err := w.CreateRemote(w.t.Context(), root, ours, Remote{Item: Item{Name: "lake"}, Credentials: Credentials{URL: w.receiver.URL + "/in/", Token: "t0ken"}})
	must(w.t, err)
	c, err := w.CreateConnector(w.t.Context(), root, ours, Connector{Item: Item{Name: "all"}, Service: r.ID, Enabled: true, Destinations: []Destination{{Name: "pumps", Path: "/p"}, {Name: "states"}},
		Rules: []Rule{{Item: Item{Name: "events"}, Enabled: true, Destination: "pumps", Type: "pump"}, {Item: Item{Name: "states"}, Enabled: true, Destination: "states", States: true}}})
	must(w.t, err)
	w.settled()
	return c
}

func (g got) documents(t *testing.T) (all []document) {
	t.Helper()
	var b struct {
		Destination string
		Messages    []document
	}
	must(t, json.Unmarshal([]byte(g.body), &b))
	return b.Messages
}

func TestConnector(t *testing.T) { alsoOnLeaders(t, testConnector) }

func testConnector(t *testing.T, w *world) {
	c := w.connect()
	w.publish(ours, "iot-2/type/valve/id/v/evt/e/fmt/json", `1`, 1)
	w.publish(ours, "iot-2/type/pump/id/p/evt/e/fmt/bin", "\x00\x01", 1)
	g := w.next()
	d := g.documents(t)
	if g.request != "POST /in/p" || g.header.Get("Authorization") != "Bearer t0ken" || len(d) != 1 || d[0].Device != "p" || d[0].Event != "e" || d[0].Format != "bin" || string(d[0].Data) != `"AAE="` || !strings.HasPrefix(d[0].ID, c.ID+"-") || d[0].Time.IsZero() {
		t.Errorf("got %+v, %+v", g, d)
	}
	w.publish(ours, "iot-2/type/pump/id/p/evt/e/fmt/json", `{"a":1}`, 0)
	if d := w.next().documents(t); len(d) != 1 || string(d[0].Data) != `{"a":1}` {
		t.Errorf("with QoS 0: %+v", d)
	}
	w.publish(ours, "iot-2/type/pump/id/p/intf/alias/evt/state", `{}`, 1) // the same again, under another name
	w.publish(ours, "iot-2/thing/type/room/id/r/intf/5846cd7c6522050001db0e24/evt/state", `{"state":{}}`, 1)
	g = w.next()
	if d := g.documents(t); g.request != "POST /in" || len(d) != 1 || d[0].Thing != "r" || d[0].Interface != "5846cd7c6522050001db0e24" {
		t.Errorf("a state: %+v, %+v", g, d)
	}
	if err := w.DeleteRemote(t.Context(), root, ours, c.Service); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("a service in use is deleted: %v", err)
	}
}

func TestAddressOfDestination(t *testing.T) {
	for _, x := range [][3]string{
		{"https://example.com", "", "https://example.com"},
		{"https://example.com/in/", "/events", "https://example.com/in/events"},
		{"https://example.com/in?key=a%20b", "/events?of=x", "https://example.com/in/events?key=a%20b&of=x"},
		{"https://example.com/", "/a b", "https://example.com/a%20b"},
	} {
		if got := (Destination{Path: x[1]}).at(x[0]); got != x[2] {
			t.Errorf("%q behind %q: %q, want %q", x[1], x[0], got, x[2])
		}
	}
}

// What was acknowledged to a device arrives, whoever is gone in between.
func TestNothingIsLost(t *testing.T) {
	w := start(t)
	c := w.connect()
	w.answers(503)
	const event = "iot-2/type/pump/id/p/evt/e/fmt/json"
	w.publish(ours, event, `1`, 1)
	first := w.next().documents(t)
	w.close() // while it waits for another try
	w.open()
	again := w.next().documents(t)
	if len(again) == 0 || again[0].ID != first[0].ID {
		t.Errorf("after a start: %+v, before: %+v", again, first)
	}
	for w.State(t.Context(), ours, c.ID).Error == "" { // the answer is on its way
		<-time.After(time.Millisecond)
	}
	if s := w.State(t.Context(), ours, c.ID); s.Sent != 0 || !strings.Contains(s.Error, "503") {
		t.Errorf("while it is refused: %+v", s)
	}
	w.answers(200)
	for d := w.next().documents(t); d[0].ID != first[0].ID; d = w.next().documents(t) {
	}
	w.publish(ours, event, `2`, 1)
	for d := w.next().documents(t); string(d[len(d)-1].Data) != `2`; d = w.next().documents(t) {
	}
	w.answers(400) // it never wants this one, which does not hold up the next
	w.publish(ours, event, `3`, 1)
	w.next()
	w.answers(200)
	w.publish(ours, event, `4`, 1)
	if d := w.next().documents(t); string(d[0].Data) != `4` {
		t.Errorf("after a refusal: %+v", d)
	}
}

func TestWhatCannotBe(t *testing.T) {
	w := start(t)
	good := w.receiver.URL
	for name, r := range map[string]Request{
		"no address": {}, "without TLS": {URL: "http://example.com/"}, "an inner address": {URL: "https://10.0.0.1/"}, "a host that varies": {URL: "https://{{host}}/"},
		"half a host that varies": {URL: "https://example.com{{x}}/"}, "a method": {URL: good, Method: "TRACE"}, "a header": {URL: good, Headers: []Header{{"a b", ""}}},
		"two headers in one": {URL: good, Headers: []Header{{"a", "b\r\nc: d"}}}, "a type with a line": {URL: good, ContentType: "a\nb"},
	} {
		if _, err := w.CreateAction(t.Context(), root, ours, Action{Item: Item{Name: "x"}, Request: r}); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, x := range map[string]Trigger{"an expression": {Item: Item{Name: "x"}, Variables: map[string]string{"a": "1 +"}}, "a filter": {Item: Item{Name: "x"}, Rule: "a/#"}, "no name": {}} {
		if _, err := w.CreateAction(t.Context(), root, ours, Action{Item: Item{Name: "x"}, Request: Request{URL: good}, Triggers: []Trigger{x}}); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	c := w.connect()
	for name, change := range map[string]func(*Connector){
		"a destination there is not": func(c *Connector) { c.Rules[0].Destination = "none" },
		"a path elsewhere":           func(c *Connector) { c.Destinations[0].Path = "//example.com/" },
		"no service":                 func(c *Connector) { c.Service = "none" },
		"a timezone":                 func(c *Connector) { c.Timezone = "Moon/Sea" },
		"an event with a slash":      func(c *Connector) { c.Rules[0].Event = "a/b" },
	} {
		if _, err := w.UpdateConnector(t.Context(), root, ours, c.ID, func(c *Connector) error { change(c); return nil }); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Who brings messages elsewhere may receive them, all of them.
func TestWhoMay(t *testing.T) {
	w := start(t)
	c := w.connect()
	_, err := w.registry.Devices.CreateGroup(t.Context(), root, records.Group{Org: ours, ID: "some"})
	must(t, err)
	for name, x := range map[string]struct {
		key         records.Application
		see, change errs.Code
	}{
		"an owner":               {records.Application{Org: ours, Role: rbac.Owner}, 0, 0},
		"who may not receive":    {records.Application{Org: ours, Role: rbac.Owner, Permissions: rbac.All.Without(rbac.EventReceive).Names()}, 0, errs.Denied},
		"who may not bridge":     {records.Application{Org: ours, Role: rbac.Owner, Permissions: rbac.All.Without(rbac.BridgeWrite).Names()}, 0, errs.Denied},
		"who has some devices":   {records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"some"}}, errs.Denied, errs.Denied},
		"another organisation's": {records.Application{Org: theirs, Role: rbac.Owner}, errs.NotFound, errs.NotFound},
	} {
		a, _, err := w.registry.Applications.CreateApplication(t.Context(), root, x.key)
		must(t, err)
		who := iam.Actor{Principal: a.Principal()}
		_, see := w.Connector(t.Context(), who, ours, c.ID)
		_, change := w.UpdateConnector(t.Context(), who, ours, c.ID, func(*Connector) error { return nil })
		if errs.CodeOf(see) != x.see || errs.CodeOf(change) != x.change {
			t.Errorf("%s: sees %v, changes %v", name, see, change)
		}
	}
}
