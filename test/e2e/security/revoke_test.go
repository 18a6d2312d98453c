package security

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A revoked certificate is good for nothing from then on, and what it has open ends
// in under a second: over TCP, WebSocket, HTTPS messaging and EST.
func TestRevocationEndsEverything(t *testing.T) {
	testtier.Mark(t, testtier.Timed)
	s := start(t)
	at := "/orgs/" + s.ours.id
	for _, scope := range []map[string]any{
		{"type": "sensor", "device": "one"}, {"type": "sensor"}, {"all": true},
	} {
		key := newKey(t)
		cert, err := s.enrol(t, s.invite(s.ours, "sensor/one"), key)
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := s.enrol(t, s.invite(s.theirs, "sensor/one"), newKey(t))
		if err != nil {
			t.Fatal(err)
		}
		with := func(cert tls.Certificate) *tls.Config {
			conf := s.TLS()
			conf.Certificates = []tls.Certificate{cert}
			return conf
		}
		connect := func(org string, cert tls.Certificate) (*client, bool) {
			c := s.dial(t, with(cert))
			c.send(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 600, ClientID: "d:" + org + ":sensor:one"})
			ack, ok := c.next().(*mqtt.Connack)
			return c, ok && ack.Code == mqtt.Success
		}
		other, ok := connect(s.theirs.id, theirs)
		if !ok {
			t.Fatal("the other organisation's device does not connect")
		}
		overTCP, ok := connect(s.ours.id, cert)
		if !ok {
			t.Fatal("it does not connect")
		}

		web := &http.Client{Transport: &http.Transport{TLSClientConfig: with(cert)}, Timeout: patience}
		t.Cleanup(web.CloseIdleConnections)
		post := func() int {
			t.Helper()
			req, err := http.NewRequest(http.MethodPost, "https://"+s.address()+"/api/v0002/device/types/sensor/devices/one/events/e", strings.NewReader("{}"))
			if err != nil {
				t.Fatal(err)
			}
			req.Host = s.ours.id + ".messaging.localhost"
			req.Header.Set("Content-Type", "application/json")
			return status(t, web, req)
		}
		renew := func() int {
			t.Helper()
			block, _ := pem.Decode([]byte(request(t, key)))
			req, err := http.NewRequest(http.MethodPost, "https://"+net.JoinHostPort("127.0.0.1", strconv.Itoa(s.HTTPSPort))+"/.well-known/est/simplereenroll",
				strings.NewReader(base64.StdEncoding.EncodeToString(block.Bytes)))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/pkcs10")
			return status(t, web, req)
		}
		if a, b := post(), renew(); a != http.StatusOK || b != http.StatusOK {
			t.Fatalf("before: HTTPS messaging answers %d, EST %d", a, b)
		}

		scope["reason"] = "key-compromise"
		s.api.Call(http.MethodPost, at+"/revocations", scope, nil)
		begun := time.Now()
		p := overTCP.next()
		if d, ok := p.(*mqtt.Disconnect); !ok || d.Code != mqtt.NotAuthorized || time.Since(begun) > time.Second {
			t.Errorf("%v: %+v after %v", scope, p, time.Since(begun))
		}
		if a, b := post(), renew(); a == http.StatusOK || b == http.StatusOK {
			t.Errorf("%v: HTTPS messaging answers %d, EST %d", scope, a, b)
		}
		if _, ok := connect(s.ours.id, cert); ok {
			t.Errorf("%v: it connects again", scope)
		}
		if _, ok := s.overWebSocket(t, cert, "d:"+s.ours.id+":sensor:one"); ok {
			t.Errorf("%v: it connects over WebSocket", scope)
		}
		other.ping()

		// The same, connected over WebSocket.
		if cert, err = s.enrol(t, s.invite(s.ours, "sensor/one"), newKey(t)); err != nil {
			t.Fatal(err)
		}
		r, ok := s.overWebSocket(t, cert, "d:"+s.ours.id+":sensor:one")
		if !ok {
			t.Fatal("it does not connect over WebSocket")
		}
		s.api.Call(http.MethodPost, at+"/revocations", scope, nil)
		begun = time.Now()
		p, _ = r.Packet(mqtt.V5)
		if d, ok := p.(*mqtt.Disconnect); !ok || d.Code != mqtt.NotAuthorized || time.Since(begun) > time.Second {
			t.Errorf("%v: over WebSocket: %+v after %v", scope, p, time.Since(begun))
		}
		other.ping()
	}
}

func status(t *testing.T, web *http.Client, req *http.Request) int {
	t.Helper()
	res, err := web.Do(req)
	if err != nil {
		return 0 // TLS has refused it
	}
	defer res.Body.Close()
	_, _ = io.Copy(io.Discard, res.Body)
	return res.StatusCode
}
