package connevents_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// plain seals nothing: what is sealed is the engine's own affair.
type plain struct{}

func (plain) Seal(dst, text, _ []byte) []byte            { return append(dst, text...) }
func (plain) Open(dst, sealed, _ []byte) ([]byte, error) { return append(dst, sealed...), nil }

const (
	ours   auth.OrgID = "ours00"
	others auth.OrgID = "plain0" // has other topics
)

// A world is a Service over an engine in a folder, and what it asks others.
type world struct {
	t      testing.TB
	dir    string
	engine *partition.Local
	*connevents.Service
	stop func()

	mu      sync.Mutex // guards the fields below
	deleted map[string]bool
	broken  error
	heard   []*engine.Message // by a subscriber to everything of ours
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, dir: t.TempDir(), deleted: map[string]bool{}}
	w.open()
	t.Cleanup(w.close)
	return w
}

func (w *world) open() {
	w.t.Helper()
	log := slog.New(slog.DiscardHandler)
	var err error
	w.engine, err = partition.OpenLocal(context.Background(), embedded.Options{Dir: w.dir, Log: log,
		Sealer: func(context.Context, auth.OrgID) (embedded.Sealer, error) { return plain{}, nil }})
	if err != nil {
		w.t.Fatal(err)
	}
	w.Service = connevents.New(connevents.Config{Engine: w.engine, Log: log, Port: func() int { return 8883 }, Orgs: w.orgs, Has: w.has, Exists: w.exists})
}

func (w *world) orgs(context.Context) ([]auth.OrgID, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return []auth.OrgID{ours}, w.broken
}

func (w *world) has(_ context.Context, org auth.OrgID) (bool, error) {
	if org != ours && org != others {
		return false, errs.E(errs.NotFound, "no such organisation")
	}
	return org == ours, nil
}

func (w *world) exists(_ context.Context, p auth.Principal) (bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.deleted[p.ID], w.broken
}

func (w *world) delete(device string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deleted[device] = true
}

func (w *world) run() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { w.Run(ctx) })
	w.stop = func() {
		cancel()
		wg.Wait()
	}
}

func (w *world) close() {
	if w.stop != nil {
		w.stop()
		w.stop = nil
	}
	if err := w.engine.Close(); err != nil {
		w.t.Error(err)
	}
}

// Deliver implements engine.Sink. What has expired a broker does not pass on.
func (w *world) Deliver(m *engine.Message, _ engine.Delivery) {
	if !m.Expires.IsZero() && m.Expires.Before(time.Now()) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c := *m
	c.Payload = slices.Clone(m.Payload)
	w.heard = append(w.heard, &c)
}

func (w *world) Wake()      {}
func (w *world) Lost(error) {}

// listen has w hear everything that is published in our organisation.
func (w *world) listen() {
	w.t.Helper()
	id := engine.SessionID{Owner: auth.Principal{Org: ours, Kind: auth.Application, ID: "key"}, Client: "listener"}
	c, err := w.engine.Claim(w.t.Context(), engine.Claim{ID: id, Clean: true, Sink: w})
	if err == nil {
		_, err = c.Session.Subscribe(w.t.Context(), []engine.Subscription{{Filter: filter(w.t, "#")}})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// hears waits for what was said: "Connect p1", with the last but one level.
func (w *world) hears(want ...string) {
	w.t.Helper()
	w.until("heard "+strings.Join(want, ", "), func() (any, bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		var got []string
		for _, m := range w.heard {
			levels := strings.Split(m.Topic.String(), "/")
			got = append(got, parse(w.t, m)["Action"].(string)+" "+levels[len(levels)-2])
		}
		return got, slices.Equal(got, want)
	})
}

func (w *world) until(what string, ok func() (any, bool)) {
	w.t.Helper()
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
		got, good := ok()
		if good {
			return
		}
		if time.Now().After(end) {
			w.t.Fatalf("%s: got %v", what, got)
		}
	}
}

func filter(t testing.TB, s string) topic.Filter {
	f, err := topic.ParseFilter(s)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func parse(t testing.TB, m *engine.Message) (b map[string]any) {
	if err := json.Unmarshal(m.Payload, &b); err != nil {
		t.Fatalf("%q on %s: %v", m.Payload, m.Topic, err)
	}
	return b
}

// said returns what is retained on topics of an organisation, by topic.
func (w *world) said(org auth.OrgID, f string) map[string]map[string]any {
	w.t.Helper()
	got := map[string]map[string]any{}
	for m, err := range w.engine.Retained(w.t.Context(), org, filter(w.t, f)) {
		if err != nil {
			w.t.Fatal(err)
		}
		got[m.Topic.String()] = parse(w.t, m)
	}
	return got
}

// becomes waits until the retained message of a topic has an action, or is gone.
func (w *world) becomes(name, action string) (b map[string]any) {
	w.t.Helper()
	w.until(name+" says "+action, func() (any, bool) {
		b = w.said(ours, name)[name]
		return b, b == nil && action == "" || b != nil && b["Action"] == action
	})
	return b
}

func pump(a connevents.Action, id string) connevents.Event {
	return connevents.Event{Action: a, Who: auth.Principal{Org: ours, Kind: auth.Device, ID: "pump:" + id}, Client: "d:ours00:pump:" + id,
		Address: "192.0.2.1", Protocol: mqtt.V311}
}

func app(a connevents.Action, client string) connevents.Event {
	return connevents.Event{Action: a, Who: auth.Principal{Org: ours, Kind: auth.Application, ID: "a-ours00-key"}, Client: client, Protocol: mqtt.V5, WebSocket: true}
}

func compare(t *testing.T, got, want map[string]any) {
	t.Helper()
	for k, v := range want {
		if got[k] != v {
			t.Errorf("%s is %v, want %v", k, got[k], v)
		}
	}
}

// What is said has the platform's words, and stays for devices as long as it is the
// latest, for applications as long as they are connected.
func TestWhatIsSaid(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.listen()
	e, since := pump(connevents.Connected, "p1"), time.Date(2026, 1, 2, 3, 4, 5, 60e6, time.UTC)
	e.Since, e.Credential, e.Certificate = since, "token:1,cert:1f", "d:pump:p1"
	w.Note(e)
	compare(t, w.becomes("iot-2/type/pump/id/p1/mon", "Connect"), map[string]any{"ClientAddr": "192.0.2.1", "ClientID": "d:ours00:pump:p1", "Port": 8883.0,
		"Secure": true, "Protocol": "mqtt4", "ConnectTime": "2026-01-02T03:04:05.060Z", "CloseCode": nil, "ReadBytes": nil,
		"User": "use-token-auth", "Certname": "d:pump:p1"})

	e = pump(connevents.Disconnected, "p1")
	e.Since, e.Code, e.Reason = since, mqtt.KeepAliveTimeout, "silent"
	e.Read, e.Written = connevents.Carried{Messages: 1, Bytes: 20}, connevents.Carried{Messages: 3, Bytes: 40}
	w.Note(e)
	compare(t, w.becomes("iot-2/type/pump/id/p1/mon", "Disconnect"), map[string]any{"CloseCode": 160.0, "Reason": "silent",
		"ConnectTime": "2026-01-02T03:04:05.060Z", "ReadBytes": 20.0, "ReadMsg": 1.0, "WriteBytes": 40.0, "WriteMsg": 3.0})

	w.Note(app(connevents.Connected, "a:ours00:app1"))
	compare(t, w.becomes("iot-2/app/app1/mon", "Connect"), map[string]any{"Protocol": "mqtt5-ws", "ClientID": "a:ours00:app1", "User": "a-ours00-key", "Certname": nil})
	w.Note(app(connevents.Disconnected, "a:ours00:app1"))
	w.becomes("iot-2/app/app1/mon", "")

	w.Note(pump(connevents.Failed, "p1"))
	w.hears("Connect p1", "Disconnect p1", "Connect app1", "Disconnect app1", "FailedConnect p1")
	w.becomes("iot-2/type/pump/id/p1/mon", "Disconnect") // the refusal of another changes nothing
}

func TestCloseCodes(t *testing.T) {
	w := newWorld(t)
	w.run()
	for i, x := range []struct {
		code mqtt.ReasonCode
		lost bool
		want float64
	}{
		{mqtt.Success, false, 0},
		{mqtt.Success, true, 91},
		{mqtt.DisconnectWithWill, false, 0},
		{mqtt.UnspecifiedError, false, 92},
		{mqtt.ServerShuttingDown, false, 93},
		{mqtt.AdministrativeAction, false, 94},
		{mqtt.QuotaExceeded, false, 104},
		{mqtt.MalformedPacket, false, 105},
		{mqtt.KeepAliveTimeout, true, 160},
		{mqtt.NotAuthorized, false, 180},
		{mqtt.TopicNameInvalid, false, 276},
		{mqtt.PacketTooLarge, false, 287},
		{mqtt.SessionTakenOver, false, 288},
	} {
		e := pump(connevents.Disconnected, strconv.Itoa(i))
		e.Code, e.Lost = x.code, x.lost
		w.Note(e)
		got := w.becomes("iot-2/type/pump/id/"+strconv.Itoa(i)+"/mon", "Disconnect")
		if got["CloseCode"] != x.want {
			t.Errorf("%v, lost %v: %v, want %v", x.code, x.lost, got["CloseCode"], x.want)
		}
	}
}

// Why a client was refused has a number of its own, as far as the organisation can do
// something about it.
func TestWhyRefused(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.listen()
	for _, x := range []struct {
		code mqtt.ReasonCode
		err  error
		want float64
	}{
		{mqtt.NotAuthorized, errs.Wrap(errs.Denied, auth.ErrNoCertificate, "a certificate is asked for"), 169},
		{mqtt.BadUserNameOrPassword, errs.Wrap(errs.Unauthenticated, auth.ErrCertificate, "not accepted"), 170},
		{mqtt.QuotaExceeded, quota.Exceeded(quota.OrgConnections, 5), 173},
		{mqtt.QuotaExceeded, quota.Exceeded(quota.ClientConnections, 1), 104},
		{mqtt.QuotaExceeded, errs.E(errs.Exhausted, "too many were refused"), 176},
		{mqtt.BadUserNameOrPassword, errs.E(errs.Unauthenticated, "not accepted"), 180},
		{mqtt.ClientIdentifierNotValid, errs.E(errs.Invalid, "no client identifier"), 166},
	} {
		e := pump(connevents.Failed, "p1")
		e.Code, e.Err = x.code, x.err
		w.Note(e)
		var got map[string]any
		w.until("a refusal", func() (any, bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if len(w.heard) > 0 {
				got, w.heard = parse(t, w.heard[0]), nil
			}
			return got, got != nil
		})
		if got["Action"] != "FailedConnect" || got["CloseCode"] != x.want {
			t.Errorf("%v, %v: %v, want %v", x.code, x.err, got, x.want)
		}
	}
}

// Nothing is said in organisations without these topics, of people and users, of who
// gives itself a name that is none, and of devices that a stranger has made up.
func TestSilence(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.listen()
	w.delete("pump:made-up")
	other := pump(connevents.Connected, "p1")
	other.Who.Org = others
	w.Note(other)
	other.Who.Org = "gone00"
	w.Note(other)
	person := app(connevents.Connected, "a:ours00:app1")
	person.Who.Kind = auth.Person
	w.Note(person)
	w.Note(app(connevents.Connected, "whatever"))
	for _, claim := range []string{"d:ours00:pump:made-up", "d:gone00:pump:p1", "d:plain0:pump:p1", "a:ours00:app1", "d:ours00:pump:+", "x"} {
		w.Note(connevents.Event{Action: connevents.Failed, Client: claim})
	}
	w.Note(connevents.Event{Action: connevents.Failed, Client: "d:ours00:pump:real"})
	w.hears("FailedConnect real")
	for _, org := range []auth.OrgID{ours, others, "gone00"} {
		if got := w.said(org, "#"); len(got) > 0 {
			t.Errorf("%s: retained %v", org, got)
		}
	}
}

// Nothing is left of a device that was deleted, whichever comes first: that it was, or
// that its connection has ended for it.
func TestDeleted(t *testing.T) {
	for _, forgottenFirst := range []bool{true, false} {
		w := newWorld(t)
		w.run()
		w.listen()
		e := pump(connevents.Connected, "p1")
		w.Note(e)
		w.Forget(e.Who) // it is there again already
		w.Note(pump(connevents.Connected, "p2"))
		w.becomes("iot-2/type/pump/id/p2/mon", "Connect")
		w.becomes("iot-2/type/pump/id/p1/mon", "Connect")
		w.delete("pump:p1")
		e = pump(connevents.Disconnected, "p1")
		e.Code = mqtt.AdministrativeAction
		if forgottenFirst {
			w.Forget(e.Who)
		}
		w.Note(e)
		if !forgottenFirst {
			w.Forget(e.Who)
		}
		w.becomes("iot-2/type/pump/id/p1/mon", "")
		w.hears("Connect p1", "Connect p2", "Disconnect p1")
		if got := w.said(ours, "iot-2/type/+/id/+/mon"); len(got) != 1 {
			t.Errorf("retained %v", got)
		}
	}
}

// After a start nobody is said to be connected who was before, unless they are again.
func TestRestart(t *testing.T) {
	w := newWorld(t)
	w.run()
	w.Note(pump(connevents.Connected, "p1"))
	w.Note(pump(connevents.Connected, "p2"))
	last := pump(connevents.Disconnected, "p3")
	last.Code = mqtt.SessionTakenOver
	w.Note(last)
	w.Note(app(connevents.Connected, "a:ours00:app1"))
	w.becomes("iot-2/app/app1/mon", "Connect")
	w.close()

	w.open()
	w.Note(pump(connevents.Connected, "p2"))
	w.run()
	w.becomes("iot-2/app/app1/mon", "")
	compare(t, w.becomes("iot-2/type/pump/id/p1/mon", "Disconnect"), map[string]any{"CloseCode": 92.0, "ClientAddr": "192.0.2.1", "ClientID": "d:ours00:pump:p1"})
	compare(t, w.becomes("iot-2/type/pump/id/p3/mon", "Disconnect"), map[string]any{"CloseCode": 288.0})
	w.becomes("iot-2/type/pump/id/p2/mon", "Connect")
}

// While nothing can be published the last word about each client is kept, and no more.
func TestFlood(t *testing.T) {
	w := newWorld(t)
	w.broken = errors.New("broken")
	last := map[string]connevents.Action{}
	for i := range 200_000 {
		id, a := strconv.Itoa(i%7), []connevents.Action{connevents.Connected, connevents.Disconnected}[i%2]
		last[id] = a
		w.Note(pump(a, id))
		w.Note(connevents.Event{Action: connevents.Failed, Client: "d:ours00:pump:1"})
	}
	if n := w.Waiting(); n > 60_000 {
		t.Errorf("%d events wait", n)
	}
	w.RetryAfter(time.Millisecond)
	w.run()
	w.mu.Lock()
	w.broken = nil
	w.mu.Unlock()
	for id, a := range last {
		w.becomes("iot-2/type/pump/id/"+id+"/mon", a.String())
	}
}

// An organisation that may have no more retained messages hears who connects.
func TestFullOrganisation(t *testing.T) {
	w := newWorld(t)
	w.engine.Limit(ours, quota.Defaults().With(quota.OrgRetained, 1))
	w.run()
	w.listen()
	w.Note(pump(connevents.Connected, "p1"))
	w.Note(pump(connevents.Connected, "p2"))
	w.hears("Connect p1", "Connect p2")
	if got := w.said(ours, "#"); len(got) != 1 {
		t.Errorf("retained %v", got)
	}
}

func TestNotice(t *testing.T) {
	gateway := auth.Principal{Org: ours, Kind: auth.Gateway, ID: "gw:g1"}
	const about = "iot-2/type/pump/id/p1/evt/e/fmt/json"
	m := connevents.Notice(gateway, "g:ours00:gw:g1", auth.Publish, about, errs.E(errs.Denied, "no"))
	if m == nil || m.Org != ours || m.Topic.String() != "iot-2/type/gw/id/g1/notify" || m.Retain || m.From.Kind != auth.System {
		t.Fatalf("message %+v", m)
	}
	compare(t, parse(t, m), map[string]any{"Request": "publish", "Topic": about, "Type": "pump", "Id": "p1", "Client": "g:ours00:gw:g1", "RC": 180.0, "Message": "no"})
	device := auth.Principal{Org: ours, Kind: auth.Device, ID: "gw:g1"}
	if connevents.Notice(device, "", auth.Publish, about, nil) != nil || connevents.Notice(gateway, "", auth.Publish, "iot-2/type/+/id/+/evt/e/fmt/json", nil) != nil {
		t.Error("others, and topics of no device, have notices")
	}
}

// BenchmarkConnects is what it costs to tell that another device has connected, which
// is kept, beside what the connect costs.
func BenchmarkConnects(b *testing.B) {
	w := newWorld(b)
	w.run()
	for i := 0; b.Loop(); i++ {
		w.Note(pump(connevents.Connected, strconv.Itoa(i)))
	}
	w.Note(pump(connevents.Connected, "last"))
	w.becomes("iot-2/type/pump/id/last/mon", "Connect")
}
