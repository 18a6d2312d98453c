package presence

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A mappedWorld has one mapped device, and notes each change of its state as + or -.
type mappedWorld struct {
	*Service
	now     time.Time
	silence time.Duration
	changes strings.Builder
}

var (
	meter = auth.Principal{Org: ours, Kind: auth.Device, ID: "meter:m1"}
	fleet = auth.Principal{Org: ours, Kind: auth.User, ID: "fleet"}
)

func newMappedWorld() *mappedWorld {
	w := &mappedWorld{now: time.Unix(1e9, 0)}
	w.Service = New(Config{Now: func() time.Time { return w.now }})
	w.mapped.note = func(e Event) { w.changes.WriteString(map[bool]string{true: "+", false: "-"}[e.Connected]) }
	return w
}

// do takes one step. a and b are connections of one user, and x is one of another organisation.
func (w *mappedWorld) do(step string) {
	verb, client, _ := strings.Cut(step, ":")
	c := Connection{Who: fleet, Client: client, Since: time.Unix(1, 0)}
	if client == "x" {
		c.Who.Org = theirs
	}
	x := Observation{Device: meter, From: fleet, Topic: "m1/data", At: w.now, OfflineAfter: w.silence}
	switch verb {
	case "publish":
		w.Published(c, x.Topic)
	case "overflow":
		w.Published(c, "")
	case "end":
		w.Note(Event{Who: c.Who, Client: c.Client, Since: c.Since})
	case "minute":
		w.now = w.now.Add(time.Minute)
		w.mapped.expire(w.now)
	case "own":
		x.From = meter
		w.RecordSeen([]Observation{x})
	default:
		x.Offline, x.Replayed = strings.Contains(verb, "offline"), strings.Contains(verb, "retained")
		w.RecordSeen([]Observation{x})
	}
}

func TestMappedDevice(t *testing.T) {
	for _, c := range []struct {
		steps   string
		silence time.Duration
		want    string
	}{
		{steps: "publish:a event event end:a", want: "+-"},
		{steps: "publish:a end:a event", want: "+-"},
		{steps: "event publish:a", want: "+-+"},
		{steps: "publish:a event publish:b end:b", want: "+"},
		{steps: "publish:a event publish:b end:a end:b publish:a", want: "+-+"},
		{steps: "publish:a event offline publish:b event", want: "+-+"},
		{steps: "publish:a event retained-offline", want: "+"},
		{steps: "retained", want: ""},
		{steps: "publish:a retained", want: "+"},
		{steps: "publish:x retained", want: ""},
		{steps: "overflow:a event end:a", want: "+-"},
		{steps: "publish:a event end:a minute event minute", silence: 90 * time.Second, want: "+"},
		{steps: "own", want: ""},
		{steps: "own minute minute", silence: 90 * time.Second, want: "+-"},
		{steps: "publish:a event minute minute event", silence: 90 * time.Second, want: "+-+"},
	} {
		w := newMappedWorld()
		w.silence = c.silence
		for step := range strings.FieldsSeq(c.steps) {
			w.do(step)
		}
		if got := w.changes.String(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.steps, got, c.want)
		}
	}
}

// Observations may be skipped only while they would change nothing.
func TestSteadyDevice(t *testing.T) {
	w := newMappedWorld()
	var steady atomic.Bool
	w.do("publish:a")
	w.RecordSeen([]Observation{{Device: meter, From: fleet, Topic: "m1/data", At: w.now, Steady: &steady}})
	if !steady.Load() {
		t.Error("it is not steady while its connection is open")
	}
	w.do("end:a")
	if steady.Load() {
		t.Error("it is steady without a connection")
	}
	w.RecordSeen([]Observation{{Device: meter, From: fleet, Topic: "m1/data", At: w.now, Steady: &steady, OfflineAfter: time.Minute}})
	if steady.Load() {
		t.Error("it is steady although silence counts")
	}
}

// Topics with a counter in them must not fill the memory.
func TestMappedDevicesAreForgotten(t *testing.T) {
	w := newMappedWorld()
	c := Connection{Who: fleet, Client: "a", Since: time.Unix(1, 0)}
	for i := range 1000 {
		name := fmt.Sprint("m1/", i)
		w.Published(c, name)
		w.RecordSeen([]Observation{{Device: meter, From: fleet, Topic: name, At: w.now}})
	}
	w.do("end:a")
	if n := len(w.mapped.links); n != maxLinks {
		t.Errorf("%d topics are remembered", n)
	}
	w.mapped.expire(w.now.Add(25 * time.Hour))
	if m := w.mapped; len(m.links)+len(m.devices)+len(m.publishers) > 0 {
		t.Errorf("after a day there is %+v", m)
	}
}
