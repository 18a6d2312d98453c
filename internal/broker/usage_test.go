package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// What a client sends is shown as a rate, from the first seconds on, whenever the
// traffic is looked at, and no more after a while without.
func TestUsageOfRates(t *testing.T) {
	limitedBubble(t, quota.Limits{}, func(t *testing.T, w *world, _ *quota.Log) {
		w.dir.device(testOrg, "sensor", "1", nil)
		w.dir.device(testOrg, "sensor", "2", nil)
		c := w.connect(mqtt.V5, "c", func(p *mqtt.Connect) { as(p, testOrg, "sensor:1"); p.KeepAlive = 0 })
		quiet := w.connect(mqtt.V5, "d", func(p *mqtt.Connect) { as(p, testOrg, "sensor:2"); p.KeepAlive = 0 })
		who := auth.Principal{Org: testOrg, Kind: auth.Device, ID: "sensor:1"}
		look := func() {
			for range w.b.Traffic() {
			}
		}
		send := func(d time.Duration) { // ten a second, of 50 bytes
			for range d / (100 * time.Millisecond) {
				c.send(pub("a", string(make([]byte, 44)), 0, 0))
				time.Sleep(100 * time.Millisecond)
			}
			synctest.Wait()
		}
		check := func(when string, want int64) {
			t.Helper()
			u := w.b.UsageOf(who)
			if u.Connections != 1 || u.Rate.Messages < want-1 || u.Rate.Messages > want+1 || u.Rate.Bytes < 49*(want-1) || u.Rate.Bytes > 51*(want+1) {
				t.Errorf("%s: %+v, want %d a second", when, u, want)
			}
		}
		send(5 * time.Second)
		check("after 5 s, before the first look", 10)
		send(25 * time.Second)
		look()
		check("just after a look", 10)
		send(30 * time.Second)
		check("between two looks", 10)
		send(30 * time.Second)
		look()
		send(10 * time.Second)
		check("after the second look", 10)
		all := w.b.Usage(testOrg)
		if all.Rate != (Rate{10, 10 * 50}) || all.Types["sensor"] != (TypeUsage{2, all.Rate}) || all.Connections != 2 {
			t.Errorf("of all: %+v", all)
		}
		if u := w.b.UsageOf(auth.Principal{Org: testOrg, Kind: auth.Device, ID: "sensor:2"}); u != (ClientUsage{Connections: 1}) {
			t.Errorf("who sends nothing: %+v", u)
		}
		if u := w.b.UsageOf(auth.Principal{Org: "other1", Kind: auth.Device, ID: "sensor:1"}); u != (ClientUsage{}) {
			t.Errorf("its namesake elsewhere: %+v", u)
		}
		time.Sleep(50 * time.Second)
		look()
		time.Sleep(time.Minute)
		look()
		check("after it fell silent", 0)
		c.bye()
		quiet.bye()
		synctest.Wait()
		if u := w.b.UsageOf(who); u != (ClientUsage{}) || w.b.Usage(testOrg).Connections != 0 {
			t.Errorf("after it left: %+v", u)
		}
	})
}

// Several connections of one owner are found again as they come and go in any order,
// and what counts is the one that has most.
func TestUsageOfSeveral(t *testing.T) {
	w := start(t, nil)
	who := auth.Principal{Org: testOrg, Kind: auth.User, ID: "u"}
	clients := map[string]*client{}
	for _, id := range []string{"1", "2", "3", "4"} {
		clients[id] = w.connect(mqtt.V5, id, nil)
	}
	clients["2"].sub("a", 1)
	w.connect(mqtt.V5, "sender", func(p *mqtt.Connect) { as(p, testOrg, "v") }).publish("a", "x")
	eventually(t, "a message is on its way to one of them", func() bool { return w.b.UsageOf(who).Inflight == 1 })
	for i, id := range []string{"2", "4", "1", "3"} {
		clients[id].nc.Close()
		eventually(t, "a connection is gone", func() bool { return w.b.UsageOf(who).Connections == int64(3-i) })
		w.b.mu.Lock()
		n := len(w.b.tenants[testOrg].of(who))
		w.b.mu.Unlock()
		if n != 3-i {
			t.Errorf("%d connections are found, want %d", n, 3-i)
		}
	}
}
