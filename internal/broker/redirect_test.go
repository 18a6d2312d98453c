package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

var toWest = &Redirect{Reason: "this is a standby", Server: "west.example.org:8883"}

func TestRedirect(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		watcher := leader.connect(mqtt.V5, "watcher", nil)
		watcher.sub("will", 0)
		back := other.connect(mqtt.V5, "back", willOf("back"))
		other.connect(mqtt.V311, "away", willOf("away"))
		began := time.Now()
		other.b.Redirect(toWest)
		if p := expect[*mqtt.Disconnect](back); p.Code != mqtt.UseAnotherServer || p.Properties.ServerReference.Or("") != toWest.Server {
			t.Errorf("ended with %+v", p)
		}
		if _, p := other.try(hello(mqtt.V311, "old", nil)); p.Code != mqtt.ReasonCode(mqtt.ReturnServerUnavailable) {
			t.Errorf("MQTT 3.1.1 got %+v", p)
		}
		for _, to := range []*Redirect{toWest, {Reason: "no address is known"}} {
			other.b.Redirect(to)
			_, p := other.try(hello(mqtt.V5, "new", nil))
			server, named := p.Properties.ServerReference.Get()
			if p.Code != mqtt.UseAnotherServer || server != to.Server || named != (server != "") || p.Properties.ReasonString.Or("") != to.Reason {
				t.Errorf("MQTT 5 got %+v", p)
			}
		}

		time.Sleep(time.Second)
		other.b.Redirect(nil)
		other.connect(mqtt.V5, "back", willOf("back"))
		watcher.receive("will", "away")
		watcher.came(began.Add(testGrace))
		watcher.silent()
	})
}

func TestRedirectRefusesHTTP(t *testing.T) {
	sharing(t, func(t *testing.T, w, _ *world) {
		w.dir.poster()
		waiting := w.await(`{"waitTimeSecs": 60}`)
		time.Sleep(time.Second)
		w.b.Redirect(toWest)
		posting := w.post("events/e")
		posting.raw([]byte("{}"))
		for _, c := range []*client{posting, waiting} {
			if status := c.status(); !strings.Contains(status, "503") {
				t.Errorf("answered with %s", status)
			}
		}
	})
}
