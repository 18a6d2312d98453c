package mgmt

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const waiting = 20 * time.Second

// An agent is the side of a device, as far as the engine: its connection is the
// broker's affair.
type agent struct {
	t      *testing.T
	w      *world
	d      Name
	heard  chan heard
	leave  func()
	nextID int
}

// heard is what a device was told.
type heard struct {
	about string
	D     struct {
		Fields []struct {
			Field string          `json:"field"`
			Value json.RawMessage `json:"value"`
		} `json:"fields"`
	} `json:"d"`
	Code  int    `json:"rc"`
	ReqID string `json:"reqId"`
}

// Deliver implements engine.Sink.
func (a *agent) Deliver(m *engine.Message, _ engine.Delivery) {
	h := heard{about: strings.TrimPrefix(m.Topic.String(), back+a.d.part())}
	if err := json.Unmarshal(m.Payload, &h); err != nil {
		h.about = "not JSON: " + string(m.Payload)
	}
	a.heard <- h
}

// Wake implements engine.Sink.
func (a *agent) Wake() {}

// Lost implements engine.Sink.
func (a *agent) Lost(error) {}

// connect returns the agent of a device that has subscribed to what is for it.
func (w *world) connect(t *testing.T, d Name) *agent {
	t.Helper()
	a := &agent{t: t, w: w, d: d, heard: make(chan heard, 1000)}
	c, err := w.engine.Claim(t.Context(), engine.Claim{ID: engine.SessionID{Owner: d.principal(), Client: "agent"}, Clean: true, Sink: a})
	must(t, err)
	f, err := topic.ParseFilter(back + d.part() + "#")
	must(t, err)
	_, err = c.Session.Subscribe(t.Context(), []engine.Subscription{{Filter: f, QoS: 1}})
	must(t, err)
	a.leave = func() { must(t, c.Session.Close(t.Context(), engine.Close{})) }
	return a
}

func (n Name) principal() auth.Principal {
	return auth.Principal{Org: n.Org, Kind: auth.Device, ID: n.target()}
}

func (a *agent) message(about, payload string) *engine.Message {
	a.t.Helper()
	n, err := topic.ParseName(Root + a.d.part() + about)
	must(a.t, err)
	return &engine.Message{Org: a.d.Org, Topic: n, Payload: []byte(payload), QoS: 1, From: a.d.principal()}
}

// say publishes as the device.
func (a *agent) say(about, payload string) {
	a.t.Helper()
	handed, err := a.w.Admit(a.t.Context(), a.message(about, payload))
	must(a.t, err)
	handed()
}

// next returns what the device is told next.
func (a *agent) next() heard {
	a.t.Helper()
	select {
	case h := <-a.heard:
		return h
	case <-time.After(waiting):
		a.t.Fatal("the device is told nothing")
	}
	return heard{}
}

// expect waits for the device to be told something about a thing, and nothing else.
func (a *agent) expect(about string) heard {
	a.t.Helper()
	h := a.next()
	if h.about != about {
		a.t.Fatalf("the device is told about %q (%+v), want %q", h.about, h, about)
	}
	return h
}

// ask says something and returns the code of the answer to it.
func (a *agent) ask(about, d string) int {
	a.t.Helper()
	a.nextID++
	id := fmt.Sprintf("q%d", a.nextID)
	a.say(about, fmt.Sprintf(`{"d":%s,"reqId":%q}`, d, id))
	h := a.expect("response")
	if h.ReqID != id {
		a.t.Errorf("the answer has id %q, want %q", h.ReqID, id)
	}
	return h.Code
}

// silent checks that the device was told nothing: the answer to a question that comes
// after is the next that it hears.
func (a *agent) silent() {
	a.t.Helper()
	if code := a.ask("nothing/there", `{}`); code != codeInvalid && code != codeDenied {
		a.t.Errorf("code %d", code)
	}
}

func (a *agent) manage() {
	a.t.Helper()
	if code := a.ask("mgmt/manage", `{"lifetime":3600,"supports":{"deviceActions":true,"firmwareActions":true,"lamp":true}}`); code != codeOK {
		a.t.Fatalf("manage: code %d", code)
	}
}

// answer answers what the device was told.
func (a *agent) answer(h heard, rc int, d string) {
	a.t.Helper()
	a.say("response", fmt.Sprintf(`{"rc":%d,"d":%s,"reqId":%q}`, rc, d, h.ReqID))
}

func (a *agent) firmware(value string) {
	a.t.Helper()
	a.say("notify", fmt.Sprintf(`{"d":{"fields":[{"field":"mgmt.firmware","value":%s}]}}`, value))
}

// initiate asks the device to do something.
func (a *agent) initiate(action string, parameters ...Parameter) Request {
	a.t.Helper()
	r, err := a.w.Initiate(a.t.Context(), a.w.admin, a.d.Org, a.request(action, parameters...))
	must(a.t, err)
	return r
}

func (a *agent) request(action string, parameters ...Parameter) NewRequest {
	return NewRequest{Action: action, Parameters: parameters, Devices: []records.DeviceName{{Type: a.d.Type, ID: a.d.ID}}}
}

// status returns what has become of a request for the device.
func (a *agent) status(r Request) Progress {
	a.t.Helper()
	p, err := a.w.ProgressOf(a.t.Context(), a.w.admin, a.d, r.ID)
	must(a.t, err)
	return p
}

func TestUnansweredRefusalIsReported(t *testing.T) {
	w := newWorld(t)
	var drops []refusal.Drop
	w.Dropped = func(d refusal.Drop) { drops = append(drops, d) }
	a := w.connect(t, w.device(t, "quiet"))
	a.ask("add/diag/log", `{"message":"answered"}`)
	a.say("add/diag/log", `{"d":{"message":"lost"}}`)
	a.manage()
	a.say("add/diag/log", `{"d":{"message":"kept"}}`)
	if len(drops) != 1 || !strings.HasSuffix(drops[0].Topic, "/quiet/add/diag/log") || drops[0].Reason != "the device is not managed" {
		t.Errorf("%+v", drops)
	}
}
