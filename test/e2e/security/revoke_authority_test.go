package security

import (
	"crypto/tls"
	"net/http"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// With an authority goes all that it has signed, in every organisation: what is
// connected ends in under a second, and who enrols again is let in.
func TestRevokedAuthorityEndsEverything(t *testing.T) {
	testtier.Mark(t, testtier.Timed)
	s := start(t)
	signing := func() string {
		t.Helper()
		var all struct {
			Items []struct {
				Serial, Role string
				Signs        bool
			}
		}
		s.api.Call(http.MethodGet, "/server/authorities", nil, &all)
		for _, a := range all.Items {
			if a.Role == "issuing" && a.Signs {
				return a.Serial
			}
		}
		t.Fatal("nothing signs")
		return ""
	}
	for _, what := range []map[string]any{{"serial": signing()}, {"all": true}} {
		former := signing()
		var certs []tls.Certificate
		var open []*client
		for _, o := range []*org{s.ours, s.theirs} {
			cert, err := s.enrol(t, s.invite(o, "sensor/one"), newKey(t))
			if err != nil {
				t.Fatal(err)
			}
			conf := s.TLS()
			conf.Certificates = []tls.Certificate{cert}
			c := s.dial(t, conf)
			c.send(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 600, ClientID: "d:" + o.id + ":sensor:one"})
			if ack, ok := c.next().(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
				t.Fatal("it does not connect")
			}
			certs, open = append(certs, cert), append(open, c)
		}
		byToken := s.connect(t, s.ours.asGateway().packet())

		what["reason"], what["preview"] = "key-compromise", true
		var fall struct {
			Organisations []struct{ Devices int }
			Replaced      bool
		}
		const at = "/server/authorities/revocations"
		s.api.Call(http.MethodPost, at, what, &fall)
		if len(fall.Organisations) != 2 || fall.Organisations[0].Devices != 1 || !fall.Replaced || signing() != former {
			t.Errorf("%v: what is said before: %+v", what, fall)
		}
		open[0].ping()
		delete(what, "preview")
		begun := time.Now()
		s.api.Call(http.MethodPost, at, what, nil)
		for _, c := range open {
			p := c.next()
			if d, ok := p.(*mqtt.Disconnect); !ok || d.Code != mqtt.NotAuthorized || time.Since(begun) > time.Second {
				t.Errorf("%v: %+v after %v", what, p, time.Since(begun))
			}
		}
		byToken.ping()
		if signing() == former {
			t.Errorf("%v: the same authority still signs", what)
		}
		if _, ok := s.overWebSocket(t, certs[0], "d:"+s.ours.id+":sensor:one"); ok {
			t.Errorf("%v: it connects over WebSocket", what)
		}
		cert, err := s.enrol(t, s.invite(s.ours, "sensor/one"), newKey(t))
		if err != nil {
			t.Fatalf("%v: nobody can enrol again: %v", what, err)
		}
		if _, ok := s.overWebSocket(t, cert, "d:"+s.ours.id+":sensor:one"); !ok {
			t.Errorf("%v: who has enrolled again does not connect", what)
		}
	}
	if err := s.api.Do(http.MethodPost, "/server/authorities/revocations", map[string]any{"reason": "cessation"}, nil); err == nil {
		t.Error("nothing was named, and something was revoked")
	}
}
