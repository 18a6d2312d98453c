package cluster

import (
	"testing"
	"time"
)

// A silence keeps counting when another node takes control, and raises one alarm.
func TestSilenceAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	const silent, before = 20 * time.Second, 14 * time.Second
	s := newCluster(t, options{})
	control := s.leader(0)
	other := s.except(control)[0]
	const org = "/orgs/alarms"
	control.call("POST", "/orgs", object{"id": "alarms", "profile": "plain"}, nil)
	control.call("PATCH", org+"/recording", object{"enabled": true}, nil)
	control.call("POST", org+"/alarm-rules", object{"name": "Silent", "channel": "bar", "silent_seconds": silent.Seconds()}, nil)
	must(t, control.client(control.newUser("alarms").as("pump")).publish("pump", `{"bar":2}`, false))
	sent := time.Now()

	time.Sleep(before) // the silence itself
	control.kill()
	var alarms struct{ Items []struct{ Raised time.Time } }
	var back time.Time
	for deadline := time.Now().Add(2 * patience); len(alarms.Items) == 0; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no alarm was raised")
		}
		if other.do(s.token, "GET", org+"/alarms?all=true", nil, &alarms) == nil && back.IsZero() {
			back = time.Now()
		}
	}
	raised := alarms.Items[0].Raised
	t.Logf("control was back after %v, and the alarm came after %v", back.Sub(sent), raised.Sub(sent))
	if len(alarms.Items) != 1 || raised.Sub(sent) < silent || raised.Sub(back) > silent-2*time.Second {
		t.Errorf("%d alarms, the first %v after the reading and %v after control was back", len(alarms.Items), raised.Sub(sent), raised.Sub(back))
	}
	control.start()
	s.healthy()
	s.finish()
}
