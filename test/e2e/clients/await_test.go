package clients

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// A caller speaks HTTP to the port of MQTT.
type caller struct {
	t *testing.T
	s *site
	o *org
	c *http.Client
}

func (s *site) caller(t *testing.T, o *org, keepAlive bool) caller {
	conf := s.TLS()
	conf.ServerName = o.id + ".messaging.localhost"
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: !keepAlive}, Timeout: patience}
	t.Cleanup(c.CloseIdleConnections)
	return caller{t, s, o, c}
}

// post returns the status, the body and the headers of an answer that matter here.
func (c caller) post(path, user, password, body string) string {
	c.t.Helper()
	req, err := http.NewRequest(http.MethodPost, fmt.Sprintf("https://localhost:%d/api/v0002/%s", c.s.MQTTPort, path), strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Host = fmt.Sprintf("%s.messaging.localhost:%d", c.o.id, c.s.MQTTPort)
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth(user, password)
	res, err := c.c.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer res.Body.Close()
	b, _ := io.ReadAll(io.LimitReader(res.Body, 1<<16))
	if res.StatusCode >= 400 {
		return fmt.Sprint(res.StatusCode)
	}
	all := []string{fmt.Sprint(res.StatusCode)}
	for _, h := range []string{"Content-Type", "X-commandId", "X-deviceType", "X-deviceId"} {
		if v := res.Header.Get(h); v != "" {
			all = append(all, v)
		}
	}
	return strings.Join(append(all, string(b)), " ")
}

// A device gets its commands over HTTP: those that were sent before it asked, and
// those for which it waits.
func TestCommandsOverHTTP(t *testing.T) {
	t.Parallel()
	s := start(t)
	o := s.org(t, "iot-2")
	o.call(t, http.MethodPost, o.path("/types"), map[string]string{"id": "gw", "class": "Gateway"}, nil)
	device, app, gateway := o.sensors(t, "one", "two")[0], o.app(t, "app1"), o.device(t, "gw", "g1", "")
	o.device(t, "sensor", "attached", "gw:g1")
	c := s.caller(t, o, false)
	const own = "device/types/sensor/devices/one/commands/"
	ask := func(command string, seconds int) string {
		return c.post(own+command+"/request", device.User, device.Password, fmt.Sprintf(`{"waitTimeSecs":%d}`, seconds))
	}
	command := func(id, name, body string) {
		t.Helper()
		same(t, "command", c.post("application/types/sensor/devices/"+id+"/commands/"+name, app.User, app.Password, body), "200 ")
	}
	same(t, "without a command", ask("blink", 0), "204 ")
	command("one", "blink", "1")
	command("one", "other", "2")
	command("two", "blink", "3")
	command("one", "blink", "4")
	same(t, "what was sent before", ask("blink", 0), "200 application/json blink 1")
	same(t, "the next", ask("blink", 0), "200 application/json blink 4")
	same(t, "and no more", ask("blink", 0), "204 ")
	same(t, "any command, from now on", ask("+", 0), "204 ")
	got := make(chan string, 1)
	go func() { got <- ask("+", 25) }()
	command("one", "later", "5")
	same(t, "what it waited for", <-got, "200 application/json later 5")

	asGateway := func(path string) string {
		return c.post("device/types/"+path+"/request", "g/"+o.id+"/gw/g1", gateway.Password, "")
	}
	same(t, "a gateway", asGateway("+/devices/+/commands/+"), "204 ")
	command("attached", "blink", "6")
	command("two", "blink", "7") // which is not attached to it
	same(t, "a command for what is attached", asGateway("+/devices/+/commands/+"), "200 application/json blink sensor attached 6")
	same(t, "and no other", asGateway("+/devices/+/commands/+"), "204 ")

	for name, got := range map[string]string{
		"another device":      c.post("device/types/sensor/devices/two/commands/blink/request", device.User, device.Password, ""),
		"any device":          c.post("device/types/sensor/devices/+/commands/blink/request", device.User, device.Password, ""),
		"a wrong token":       c.post(own+"blink/request", device.User, "wrong", ""),
		"too much patience":   ask("blink", 3601),
		"no sense of time":    c.post(own+"blink/request", device.User, device.Password, `{"waitTimeSecs":"long"}`),
		"a command in pieces": ask("a%2Fb", 0),
	} {
		if got != "401" && got != "400" {
			t.Errorf("%s: %s", name, got)
		}
	}
	kept := s.caller(t, o, true)
	kept.post("device/types/sensor/devices/two/commands/blink/request", device.User, "wrong", "")
	const events = "application/types/sensor/devices/two/events/e"
	same(t, "an application", kept.post(events, app.User, app.Password, "1"), "200 ")
	same(t, "a wrong token on the same connection", kept.post(events, app.User, app.Password+"x", "1"), "401")
}

// nginx keeps one pool of connections for all host names that it passes on.
func TestOneConnectionForTwoOrganisations(t *testing.T) {
	t.Parallel()
	s := start(t)
	first, second := s.org(t, "iot-2"), s.org(t, "iot-2")
	ofFirst, ofSecond := first.sensors(t, "one")[0], second.sensors(t, "one")[0]
	pool := s.caller(t, first, true)
	const events = "device/types/sensor/devices/one/events/e"
	same(t, "the first", pool.post(events, ofFirst.User, ofFirst.Password, "1"), "200 ")
	pool.o = second
	same(t, "the second", pool.post(events, ofSecond.User, ofSecond.Password, "1"), "200 ")
	same(t, "the first one's token at the second", pool.post(events, ofFirst.User, ofFirst.Password, "1"), "401")
}
