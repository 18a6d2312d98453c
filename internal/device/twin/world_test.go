package twin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/audit"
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

// A world is a Service that runs on a real engine, with two organisations that have the
// devices "t:d" and "t:e" each.
type world struct {
	*Service
	t      *testing.T
	db     store.DB
	engine *partition.Local
	dial   worklink.Dial // nil: a single server
	dir    string
	ring   *keyring.Ring
	audit  *audit.Log
	stop   func()

	restores atomic.Int64

	mu       sync.Mutex // guards the fields below
	now      time.Time
	broken   error
	told     []string
	Registry *registry.Registry
}

// breakable is a database whose changes of states can be told to fail.
type breakable struct {
	store.DB
	w *world
}

func (b breakable) Update(ctx context.Context, fn func(*store.Tx) error) error {
	b.w.mu.Lock()
	err := b.w.broken
	b.w.mu.Unlock()
	if err != nil {
		return err
	}
	return b.DB.Update(ctx, fn)
}

func (w *world) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.broken = err
}

func (w *world) clock() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(time.Millisecond)
	return w.now
}

func start(t *testing.T) *world {
	t.Helper()
	ctx := context.Background()
	w := &world{t: t, dir: t.TempDir(), now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	base := registrytest.New(t)
	w.db = base.DB
	w.ring = base.Ring
	w.audit = base.Audit
	r := base.Registry
	w.Registry = r
	for _, org := range []auth.OrgID{ours, theirs} {
		_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
		_, err = r.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "t", Details: records.Details{Metadata: `{"max":30,"add":1}`}})
		must(t, err)
		for _, id := range []string{"d", "e"} {
			_, _, err = r.Devices.CreateDevice(ctx, root, records.Device{Org: org, Type: "t", ID: id, Details: records.Details{Metadata: `{"add":2}`}})
			must(t, err)
		}
	}
	w.Service = &Service{Config: Config{Devices: r.Devices}}
	w.open()
	t.Cleanup(func() { w.close() })
	return w
}

// open starts the engine and the Service on what there is.
func (w *world) open() {
	log := slog.New(slog.NewTextHandler(w.t.Output(), nil))
	ctx, cancel := context.WithCancel(context.Background())
	e, err := partition.OpenLocal(ctx, embedded.Options{Dir: w.dir, Log: slog.New(slog.DiscardHandler), Ended: func(engine.SessionID) {},
		Sealer: func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) { return w.ring.Sealer(ctx, org) }})
	must(w.t, err)
	w.engine = e
	w.Service = New(Config{DB: breakable{w.db, w}, Devices: w.Registry.Devices, Engine: e, Ring: w.ring, Log: log, Now: w.clock, Dial: w.dial,
		Restored: func(auth.OrgID) time.Time { return store.FromMicros(w.restores.Load()) }})
	for _, org := range []auth.OrgID{ours, theirs} {
		c, err := e.Claim(ctx, engine.Claim{ID: engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.System, ID: "listener"}, Client: "l"}, Clean: true, Sink: listener{w, org}})
		must(w.t, err)
		f, err := topic.ParseFilter("#")
		must(w.t, err)
		_, err = c.Session.Subscribe(ctx, []engine.Subscription{{Filter: f}})
		must(w.t, err)
	}
	var run sync.WaitGroup
	run.Go(func() { w.Run(ctx) })
	w.supervisor.Await(ctx) // it has begun
	w.stop = func() {
		cancel()
		run.Wait()
	}
}

func (w *world) close() {
	w.stop()
	must(w.t, w.engine.Close())
}

// A listener notes what applications are told.
type listener struct {
	w   *world
	org auth.OrgID
}

func (l listener) Deliver(m *engine.Message, _ engine.Delivery) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	if s := m.Topic.String(); !strings.Contains(s, "/fmt/") {
		l.w.told = append(l.w.told, fmt.Sprintf("%s %s %s", l.org, s, m.Payload))
	}
}
func (listener) Wake()      {}
func (listener) Lost(error) {}

// heard returns what was told since it was asked last.
func (w *world) heard() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.told
	w.told = nil
	return all
}

// send publishes an event of a device.
func (w *world) send(org auth.OrgID, device, event, payload string, qos byte) {
	w.t.Helper()
	n, err := topic.ParseName("iot-2/type/t/id/" + device + "/evt/" + event + "/fmt/json")
	must(w.t, err)
	done := make(chan error, 1)
	w.engine.Publish(w.t.Context(), &engine.Message{Org: org, Topic: n, Payload: []byte(payload), QoS: qos}, func(err error) { done <- err })
	must(w.t, <-done)
}

// values returns the state of a device as JSON.
func (w *world) values(org auth.OrgID, device, logical string) string {
	w.t.Helper()
	s, err := w.State(w.t.Context(), root, org, "t", device, logical)
	must(w.t, err)
	b, err := json.Marshal(s.Values)
	must(w.t, err)
	return string(b)
}

// becomes waits until the state of a device is want.
func (w *world) becomes(org auth.OrgID, device, logical, want string) {
	w.t.Helper()
	got := ""
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if got = w.values(org, device, logical); got == want {
			return
		}
		w.settle()
	}
	w.t.Fatalf("the state of %s is %s, want %s", device, got, want)
}

// settle waits until what was sent before has been looked at, or a moment.
func (w *world) settle() {
	unlock, err := w.lock(w.t.Context(), ours)
	must(w.t, err)
	unlock()
	<-time.After(10 * time.Millisecond)
}

const (
	eventSchema = `{"$schema":"http://json-schema.org/draft-04/schema#","type":"object","properties":{"t":{"type":"number"},"n":{"type":"number"},"any":{}},"required":["t"]}`
	stateSchema = `{"$schema":"http://json-schema.org/draft-04/schema#","type":"object","properties":{
		"temperature":{"type":"number","minimum":-273.15,"default":0},"count":{"type":"number","default":0},"last":{"type":"array","default":[]},"any":{}},
		"required":["temperature","count","last"]}`
)

// A setup is what configure has made.
type setup struct{ eventSchema, stateSchema, event, physical, logical string }

// configure makes the draft of a configuration for type "t": the event "e" with a
// mapping to a logical interface.
func (w *world) configure(org auth.OrgID, notify Notify, mappings map[string]string) (x setup) {
	w.t.Helper()
	ctx := w.t.Context()
	create := func(k Kind, i Item) string {
		w.t.Helper()
		i.Name = "a " + k.String()
		i, err := w.Create(ctx, root, org, k, i)
		must(w.t, err)
		return i.ID
	}
	x.eventSchema, x.stateSchema = create(Schema, Item{Content: eventSchema}), create(Schema, Item{Content: stateSchema})
	x.event = create(EventType, Item{Schema: x.eventSchema})
	x.physical = create(Physical, Item{Events: []Event{{"e", x.event}}})
	x.logical = create(Logical, Item{Schema: x.stateSchema, Alias: "thermo"})
	_, err := w.SetPhysical(ctx, root, org, "t", x.physical)
	must(w.t, err)
	_, err = w.AddLogical(ctx, root, org, "t", x.logical)
	must(w.t, err)
	_, err = w.PutMapping(ctx, root, org, "t", Mapping{Logical: x.logical, Notify: notify, Events: map[string]map[string]string{"e": mappings}}, false)
	must(w.t, err)
	return x
}

func (w *world) activate(org auth.OrgID) {
	w.t.Helper()
	must(w.t, w.Activate(w.t.Context(), root, org, Target{Type: "t"}))
}

var errDisk = errors.New("the disk is full")
