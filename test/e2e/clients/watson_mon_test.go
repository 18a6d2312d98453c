package clients

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Applications are told why a connection has ended, whoever ended it, and why a device
// could not connect, in the numbers of the Watson IoT Platform.
func TestWatsonCloseCodes(t *testing.T) {
	t.Parallel()
	s := start(t)
	o := s.org(t, "iot-2")
	one := o.sensors(t, "one")[0]
	watch := s.sub(t, o.app(t, "app1"), "-V", "mqttv311", "-q", "0", "-t", "iot-2/type/+/id/+/mon")
	// told returns what is said next: the action, its code, and with what the device has come.
	told := func() string {
		t.Helper()
		var b struct {
			Action, User, Reason string
			CloseCode            *int
		}
		line := watch.line("= iot-2/type/sensor/id/one/mon|")
		if err := json.Unmarshal([]byte(line[strings.Index(line, "{"):]), &b); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if b.CloseCode == nil {
			return b.Action + " " + b.User
		}
		if b.Reason == "" {
			t.Errorf("%s: there is no reason", line)
		}
		return fmt.Sprint(b.Action, " ", *b.CloseCode)
	}
	connect := func(keepAlive byte, token string) *tls.Conn {
		t.Helper()
		c, err := tls.Dial("tcp", s.mqttAddress(), s.TLS())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(patience))
		p := connectPacket(one.Client, one.User, token)
		p[11] = keepAlive
		if _, err := c.Write(p); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	send := func(b ...byte) func(*tls.Conn) {
		return func(c *tls.Conn) { _, _ = c.Write(b) }
	}
	device := o.path("/devices/sensor/one")
	for name, x := range map[string]struct {
		keepAlive byte
		do        func(*tls.Conn)
		want      string
	}{
		"it says goodbye":     {60, send(0xe0, 0), "Disconnect 0"},
		"it just goes":        {60, func(c *tls.Conn) { c.Close() }, "Disconnect 91"},
		"it is silent":        {1, func(*tls.Conn) {}, "Disconnect 160"},
		"it speaks not MQTT":  {60, send(0xf0, 0xff, 0xff, 0xff, 0xff), "Disconnect 105"},
		"it sends too much":   {60, send(0x30, 0xff, 0xff, 0xff, 0x7f, 0, 1, 'a'), "Disconnect 287"},
		"an event of another": {60, send(append([]byte{0x32, 39, 0, 35}, "iot-2/type/sensor/id/x/evt/e/fmt/js\x00\x01"...)...), "Disconnect 180"},
		"it is disabled": {60, func(*tls.Conn) {
			o.call(t, http.MethodPatch, device, map[string]any{"disabled": true}, nil)
		}, "Disconnect 180"},
	} {
		t.Log(name)
		c := connect(x.keepAlive, one.Password)
		same(t, name, told(), "Connect use-token-auth")
		x.do(c)
		same(t, name, told(), x.want)
		if name == "it is disabled" {
			connect(60, one.Password)
			same(t, "a disabled device", told(), "FailedConnect 180")
			o.call(t, http.MethodPatch, device, map[string]any{"disabled": false}, nil)
		}
	}
	connect(60, one.Password)
	same(t, "the first", told(), "Connect use-token-auth")
	connect(60, one.Password)
	both := map[string]bool{told(): true, told(): true}
	if !both["Disconnect 288"] || !both["Connect use-token-auth"] {
		t.Errorf("with the same client identifier: %v", both)
	}
	connect(60, "wrong")
	same(t, "a wrong token", told(), "FailedConnect 180")
	o.call(t, http.MethodPatch, o.path("/policies"), map[string]any{"types": map[string]string{"sensor": "both"}}, nil)
	same(t, "a new policy", told(), "Disconnect 169")
	connect(60, one.Password)
	same(t, "without a certificate", told(), "FailedConnect 169")
}
