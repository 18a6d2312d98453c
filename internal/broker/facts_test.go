package broker

import (
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Connects and takeovers are told; messages are counted for devices, each once.
func TestConnectedAndTraffic(t *testing.T) {
	var mu sync.Mutex
	var told []Connect
	w := start(t, func(c *Config) {
		c.Connected = func(x Connect) {
			mu.Lock()
			defer mu.Unlock()
			told = append(told, x)
		}
	})
	w.dir.addPump(testOrg, "1")
	pump := func() *client {
		return w.connect(mqtt.V5, "c", func(p *mqtt.Connect) { as(p, testOrg, "pump:1") })
	}
	pump().ping()
	c := pump()
	for range 3 {
		c.publish("a", "x")
	}
	w.connect(mqtt.V5, "u", nil).publish("a", "x") // a user, who has no habit
	who := auth.Principal{Org: testOrg, Kind: auth.Device, ID: "pump:1"}
	for _, want := range []int64{3, 0} {
		got := map[auth.Principal]int64{}
		for p, n := range w.b.Traffic() {
			got[p] = n
		}
		if n, ok := got[who]; !ok || n != want || len(got) != 1 {
			t.Errorf("traffic %v, want %d", got, want)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	takeovers := 0
	for _, x := range told {
		if x.Takeover {
			takeovers++
		}
		if x.Address != "127.0.0.1" || x.Who.Org != testOrg || x.Client == "" {
			t.Errorf("told %+v", x)
		}
	}
	if takeovers != 1 || len(told) != 4 || told[1].Who != who {
		t.Errorf("told %+v", told)
	}
}

// How connections end is told with what they have carried; so are refusals, and who
// does not exist any more.
func TestEndsAreTold(t *testing.T) {
	ended, failed, gone := make(chan Disconnect, 9), make(chan Disconnect, 9), make(chan auth.Principal, 9)
	w := start(t, func(c *Config) {
		c.Disconnected = func(d Disconnect) { ended <- d }
		c.Failed = func(d Disconnect) { failed <- d }
		c.Gone = func(p auth.Principal) { gone <- p }
	})
	w.dir.addPump(testOrg, "1")
	who := auth.Principal{Org: testOrg, Kind: auth.Device, ID: "pump:1"}
	before := time.Now()
	c := w.connect(mqtt.V311, "c", func(p *mqtt.Connect) { as(p, testOrg, "pump:1") })
	c.sub("a", 1)
	c.publish("b", "x")
	c.send(pub("b", "x", 0, 0), pub("a", "x", 0, 0))
	c.receive("a", "x")
	c.bye()
	d := <-ended
	if d.Who != who || d.By != ByClient || d.Code != mqtt.Success || d.WebSocket || d.Since.Before(before) || d.Since.After(time.Now()) {
		t.Errorf("told %+v", d)
	}
	if d.Read.Messages != 3 || d.Written.Messages != 1 || d.Read.Bytes < 40 || d.Written.Bytes < 14 {
		t.Errorf("carried %+v, %+v", d.Read, d.Written)
	}

	ws := w.dialWebSocket("/", mqtt.V5)
	ws.send(hello(mqtt.V5, "ws", nil))
	expect[*mqtt.Connack](ws)
	ws.send(&mqtt.Disconnect{})
	if d := <-ended; !d.WebSocket || d.Protocol != mqtt.V5 {
		t.Errorf("told %+v", d)
	}

	if _, ack := w.try(hello(mqtt.V5, "guess", func(p *mqtt.Connect) { p.Password = []byte("wrong") })); ack.Code != mqtt.BadUserNameOrPassword {
		t.Fatalf("code %v", ack.Code)
	}
	if d := <-failed; d.Who != (auth.Principal{}) || d.Client != "guess" || d.Code != mqtt.BadUserNameOrPassword || d.Reason == "" || !d.Since.IsZero() {
		t.Errorf("told %+v", d)
	}

	w.dir.mu.Lock()
	delete(w.dir.users, string(testOrg)+"/pump:1")
	for r := range w.dir.readers {
		r <- change{p: who}
	}
	w.dir.mu.Unlock()
	if p := <-gone; p != who {
		t.Errorf("gone: %v", p)
	}
	if len(ended)+len(failed)+len(gone) > 0 {
		t.Error("more was told")
	}
}

// Every answer to a CONNECT is told, with the time at which that came.
func TestAnswersAreTold(t *testing.T) {
	told := make(chan Disconnect, 9)
	before := time.Now()
	w := start(t, func(c *Config) {
		c.Answered = func(d Disconnect, began time.Time) {
			if began.Before(before) || began.After(time.Now()) {
				t.Errorf("%v was not now", began)
			}
			told <- d
		}
	})
	w.connect(mqtt.V5, "c", nil)
	if d := <-told; d.Code != mqtt.Success || d.Who.Kind != auth.User || d.Protocol != mqtt.V5 {
		t.Errorf("told %+v", d)
	}
	c, _ := w.try(hello(mqtt.V311, "c", func(p *mqtt.Connect) { p.Username = mqtt.Some("nobody") }))
	c.closed()
	if d := <-told; d.Code != mqtt.BadUserNameOrPassword || d.Who.Kind != auth.AnyKind || d.Protocol != mqtt.V311 {
		t.Errorf("told %+v", d)
	}
}
