package packettrace

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A world is a Service of two organisations, and what it wants to see.
type world struct {
	*Service
	record *audit.Log

	mu       sync.Mutex // guards the fields below
	now      time.Time
	watches  map[int]Watch
	next     int
	Registry *registry.Registry
}

func start(t *testing.T) *world {
	t.Helper()
	ctx := context.Background()
	base := registrytest.New(t)
	r := base.Registry
	for _, org := range []auth.OrgID{ours, theirs} {
		_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
	}
	w := &world{Registry: r, record: base.Audit, now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), watches: map[int]Watch{}}
	w.Service = New(Config{DB: base.DB, Devices: r.Devices, RefusalLog: r.RefusalLog, Log: base.Log, Now: w.clock, Observe: w.observe})
	return w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (w *world) clock() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now
}

func (w *world) later(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(d)
}

func (w *world) observe(x Watch) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.next++
	n := w.next
	w.watches[n] = x
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.watches, n)
	}
}

// see has the traces see s, as the broker does.
func (w *world) see(s *Sight) {
	w.mu.Lock()
	var all []Watch
	for _, x := range w.watches {
		if x.Org == s.Who.Org && x.Picks(s.Who, s.Client, s.Address) {
			all = append(all, x)
		}
	}
	w.mu.Unlock()
	for _, x := range all {
		x.Saw(s)
	}
}

func sensor(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.Device, ID: "sensor:s1"}
}

func publish(org auth.OrgID, topic, payload string) *Sight {
	p := &mqtt.Publish{QoS: 1, PacketID: 7, Topic: []byte(topic), Payload: []byte(payload)}
	return &Sight{Connection: 1, Who: sensor(org), Client: "c1", Address: "10.1.2.3", Topic: topic, Inside: "inside/" + topic, Type: mqtt.PUBLISH, Packet: p, Size: 20}
}

func (w *world) actions(t *testing.T) string {
	t.Helper()
	scope, err := w.Registry.Orgs.MayReadAudit(context.Background(), root, ours)
	must(t, err)
	all, _, err := w.record.Search(context.Background(), scope, audit.Filter{Action: "trace."}, audit.Page{Limit: 100})
	must(t, err)
	var s []string
	for i := len(all) - 1; i >= 0; i-- {
		s = append(s, fmt.Sprintf("%s %v", all[i].Action, all[i].Detail))
	}
	return strings.Join(s, "; ")
}

// holder returns an API key of ours that may do what p says.
func (w *world) holder(t *testing.T, p ...rbac.Permission) iam.Actor {
	t.Helper()
	ctx := context.Background()
	name := "r" + strings.ToLower(strings.NewReplacer(":", "", " ", "").Replace(rbac.Of(p...).String()))
	_, err := w.Registry.Members.PutRole(ctx, root, records.Role{Org: ours, Name: name, Set: rbac.Of(p...)})
	must(t, err)
	app, token, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: ours, Role: name})
	must(t, err)
	a, err := w.Registry.Verifier.ApplicationActor(ctx, app.Key, token, "127.0.0.1")
	must(t, err)
	return a
}

func TestTrace(t *testing.T) {
	w, ctx := start(t), context.Background()
	tr, err := w.Start(ctx, root, ours, Choice{Who: "device:sensor:s1", Minutes: 2, Payloads: true})
	must(t, err)
	w.see(publish(ours, "a", "secret words"))
	w.see(publish(theirs, "a", "x"))
	asks := publish(ours, "ask", "one-time token")
	asks.Secret = true
	w.see(asks)
	connect := &mqtt.Connect{Version: mqtt.V5, ClientID: "c1", Username: mqtt.Some("ann"), Password: mqtt.Credential("hunter2"),
		Properties: mqtt.Properties{AuthMethod: mqtt.Some("M"), AuthData: mqtt.Credential("hunter3")}}
	w.see(&Sight{Connection: 1, Who: sensor(ours), Client: "c1", Type: mqtt.CONNECT, Packet: connect})
	r, err := w.Read(ctx, root, ours, tr.ID, 0)
	must(t, err)
	defer r.Close()
	some, over, err := r.Next(ctx)
	if err != nil || over || len(some) != 3 {
		t.Fatalf("%d events, %v, %v", len(some), over, err)
	}
	if p := some[0].Payload; !p.Shown || string(p.Bytes) != "secret words" || some[0].Inside != "inside/a" || some[0].Who != "device:ours00:sensor:s1" {
		t.Errorf("%+v", some[0])
	}
	if p := some[1].Payload; p.Shown || len(p.Bytes) > 0 || p.Size != 14 {
		t.Errorf("a question to KeepMQ shows %+v", p)
	}
	if all := fmt.Sprintf("%+v", some[2]); strings.Contains(all, "hunter") || !strings.Contains(all, "{Name:password Value:yes}") {
		t.Errorf("CONNECT: %s", all)
	}

	// Who may not see payloads reads the rest.
	weak := w.holder(t, rbac.Trace)
	hidden, err := w.Read(ctx, weak, ours, tr.ID, 0)
	must(t, err)
	defer hidden.Close()
	some, _, err = hidden.Next(ctx)
	must(t, err)
	if p := some[0].Payload; p.Shown || len(p.Bytes) > 0 || p.Size != 12 {
		t.Errorf("without the permission: %+v", p)
	}
	if err := w.May(ctx, weak, r); errs.CodeOf(err) != errs.Denied {
		t.Errorf("payloads go on without the permission: %v", err)
	}

	w.later(2 * time.Minute)
	w.see(publish(ours, "late", "x"))
	if next := w.tidy(ctx); next != keptFor {
		t.Errorf("looks again in %v", next)
	}
	if some, over, err := r.Next(ctx); err != nil || !over || len(some) != 0 || len(w.watches) != 0 {
		t.Errorf("after its time: %v %v %v, %d watches", some, over, err, len(w.watches))
	}
	want := "trace.start map[minutes:2 payloads:true who:device:sensor:s1]; trace.read map[payloads:true]; trace.read map[payloads:false]; trace.end map[events:3]"
	if got := w.actions(t); got != want {
		t.Errorf("the record says\n%s, want\n%s", got, want)
	}
	w.later(keptFor)
	w.tidy(ctx)
	if _, err := w.Read(ctx, root, ours, tr.ID, 0); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("an old trace: %v", err)
	}
}

func TestRefusals(t *testing.T) {
	w, ctx := start(t), context.Background()
	may, mayNot := w.holder(t, rbac.Trace), w.holder(t, rbac.DeviceRead, rbac.EventReceive)
	tr, err := w.Start(ctx, may, ours, Choice{Client: "x", Minutes: 1})
	must(t, err)
	for name, err := range map[string]error{
		"no permission": second(w.Start(ctx, mayNot, ours, Choice{Client: "x", Minutes: 1})),
		"payloads":      second(w.Start(ctx, may, ours, Choice{Client: "x", Minutes: 1, Payloads: true})),
		"reading":       second(w.Read(ctx, mayNot, ours, tr.ID, 0)),
		"ending":        w.Stop(ctx, mayNot, ours, tr.ID),
	} {
		if errs.CodeOf(err) != errs.Denied {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, err := range map[string]error{
		"another organisation":          second(w.Start(ctx, may, theirs, Choice{Client: "x", Minutes: 1})),
		"a trace of another":            second(w.Read(ctx, root, theirs, tr.ID, 0)),
		"ending a trace of another one": w.Stop(ctx, root, theirs, tr.ID),
	} {
		if errs.CodeOf(err) != errs.NotFound {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, c := range []Choice{{Minutes: 1}, {Client: "x"}, {Client: "x", Minutes: 31}, {Topic: "a/#/b", Minutes: 1}, {Address: "10.0.0.0/99", Minutes: 1}, {Who: "s1", Minutes: 1}} {
		if _, err := w.Start(ctx, root, ours, c); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%+v: %v", c, err)
		}
	}
	for range maxPerOrg - 1 {
		_, err := w.Start(ctx, root, ours, Choice{Client: "x", Minutes: 1})
		must(t, err)
	}
	if _, err := w.Start(ctx, root, ours, Choice{Client: "x", Minutes: 1}); errs.CodeOf(err) != errs.Exhausted {
		t.Errorf("one too many: %v", err)
	}
	_, err = w.Start(ctx, root, theirs, Choice{Client: "x", Minutes: 1})
	must(t, err)
	must(t, w.Stop(ctx, root, ours, tr.ID))
	_, err = w.Start(ctx, root, ours, Choice{Client: "x", Minutes: 1})
	must(t, err)
}

func second[T any](_ T, err error) error { return err }

func TestChoice(t *testing.T) {
	device := sensor(ours)
	for _, tt := range []struct {
		c    Choice
		want bool
	}{
		{Choice{Client: "c1"}, true}, {Choice{Client: "c2"}, false}, {Choice{Who: "device:sensor:s1"}, true}, {Choice{Who: "device:sensor:s2"}, false},
		{Choice{Who: "user:sensor:s1"}, false}, {Choice{Address: "10.1.2.3"}, true}, {Choice{Address: "10.0.0.0/8"}, true}, {Choice{Address: "10.1.2.4"}, false},
		{Choice{Client: "c1", Address: "::1"}, false}, {Choice{Topic: "a"}, true},
	} {
		tt.c.Minutes = 1
		x, err := tt.c.parse(ours)
		must(t, err)
		if got := x.picks(device, "c1", "10.1.2.3"); got != tt.want {
			t.Errorf("%+v: %v", tt.c, got)
		}
	}
}

// With a topic, what answers a packet about it is shown, and nothing else.
func TestTopic(t *testing.T) {
	x, err := Choice{Topic: "inside/a/+", Minutes: 1}.parse(ours)
	must(t, err)
	ack := func(typ mqtt.Type, id uint16, sent bool) *Sight {
		return &Sight{Connection: 1, Sent: sent, Type: typ, Packet: &mqtt.Ack{Type: typ, PacketID: id}}
	}
	subscribe := func(filter string, id uint16) *Sight {
		return &Sight{Connection: 1, Type: mqtt.SUBSCRIBE, Packet: &mqtt.Subscribe{PacketID: id, Subscriptions: []mqtt.Subscription{{Filter: filter}}}}
	}
	for i, step := range []struct {
		s    *Sight
		want bool
	}{
		{publish(ours, "a/b", ""), true}, {publish(ours, "b/b", ""), false},
		{ack(mqtt.PUBACK, 7, false), false}, {ack(mqtt.PUBREC, 7, true), true}, {ack(mqtt.PUBREL, 7, true), false}, {ack(mqtt.PUBREL, 7, false), true},
		{ack(mqtt.PUBCOMP, 7, true), true}, {ack(mqtt.PUBCOMP, 7, true), false},
		{subscribe("$share/g/inside/#", 8), true}, {&Sight{Connection: 1, Sent: true, Type: mqtt.SUBACK, Packet: &mqtt.Suback{PacketID: 8}}, true},
		{subscribe("outside/#", 9), false}, {&Sight{Connection: 1, Sent: true, Type: mqtt.SUBACK, Packet: &mqtt.Suback{PacketID: 9}}, false},
		{&Sight{Type: mqtt.PINGREQ, Packet: &mqtt.Pingreq{}}, false}, {&Sight{On: "publish", Topic: "a/c", Inside: "inside/a/c"}, true}, {&Sight{On: "end"}, false},
	} {
		if _, got := x.event(step.s); got != step.want {
			t.Errorf("step %d: %v", i, got)
		}
	}
}

// What is too much goes, the oldest first, and a reader is told so by the numbers.
func TestBounds(t *testing.T) {
	w, ctx := start(t), context.Background()
	tr, err := w.Start(ctx, root, ours, Choice{Client: "c1", Minutes: 1, Payloads: true})
	must(t, err)
	for range MaxEvents + 10 {
		w.see(publish(ours, "a", "x"))
	}
	r, err := w.Read(ctx, root, ours, tr.ID, 0)
	must(t, err)
	defer r.Close()
	some, _, err := r.Next(ctx)
	if err != nil || len(some) != MaxEvents || some[0].Number != 11 {
		t.Fatalf("%d events, %v", len(some), err)
	}
	large := strings.Repeat("x", 2*MaxPayload)
	for range MaxEvents {
		w.see(publish(ours, "a", large))
	}
	some, _, err = r.Next(ctx)
	if err != nil || len(some) > maxBytes/MaxPayload || len(some[0].Payload.Bytes) != MaxPayload || some[0].Payload.Size != len(large) {
		t.Fatalf("%d events, %v", len(some), err)
	}
}
