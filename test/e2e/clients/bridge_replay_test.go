package clients

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

func retain(topic, payload string, qos byte) client.Message {
	return client.Message{Topic: topic, Payload: []byte(payload), QoS: qos, Retain: true}
}

// awaitReadings waits until a channel of a device has just these readings.
func (o *org) awaitReadings(t *testing.T, device, channel string, want ...float64) {
	t.Helper()
	require.EventuallyOK(t, timeout, "the readings are stored", func() error {
		var page keepmq.ListReading
		if err := o.api.Do(http.MethodGet, o.path("/readings?device="+device+"&channel="+channel), nil, &page); err != nil {
			return err
		}
		var got []float64
		for _, r := range page.Items {
			got = append(got, r.Value)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("%s has the readings %v, want %v", device, got, want)
		}
		return nil
	})
}

func (e *bridgeEnd) awaitRetained(want map[string]string) {
	e.t.Helper()
	require.EventuallyOK(e.t, timeout, "the messages are retained", func() error {
		got := e.retained()
		for name, payload := range want {
			if got[name] != payload {
				return fmt.Errorf("%s retains %q on %s, want %q", e.name, got[name], name, payload)
			}
		}
		return nil
	})
}

// What a bridge only sends again is no reading, and no sign of life. What a sensor sends again is both.
func TestReplayIsNoReading(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	for _, kind := range append(bridgeKinds[:len(bridgeKinds):len(bridgeKinds)], bridgeKind{version: mqtt.V5, plain: true}) {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			o, side, prefix := s.org(t, "plain"), dialling, "out/"
			if kind.ours {
				side, prefix = dialled, "in/"
			}
			s.command(t)("type", "create", "sensor", "--events", prefix+"{device}/data", "--org", o.id)
			p := keepMQPair(t, o, kind, []bridgedRoute{{"in", "in/#", 1}, {"out", "out/#", 1}})
			sensors := p.ends[side]
			sensors.publish(retain(prefix+"dead/data", "1", 1), retain(prefix+"steady/data", "2", 0), retain(prefix+"changing/data", "3", 0))
			p.link()
			o.awaitReadings(t, "dead", "value", 1)
			o.awaitReadings(t, "changing", "value", 3)
			p.settle()

			changes := []float64{3}
			var seen keepmq.Connection
			for outage := range 2 {
				p.proxy.Hang()
				changes = append(changes, float64(4+outage))
				sensors.publish(retain(prefix+"changing/data", fmt.Sprint(4+outage), 0)) // only its replay brings it
				p.reconnect()
				o.awaitReadings(t, "changing", "value", changes...)
				p.settle()
				if outage == 0 {
					require.EventuallyOK(t, timeout, "the device is offline", func() error {
						o.call(t, http.MethodGet, o.devicePath("sensor:dead")+"/connection", nil, &seen)
						if seen.Connected || seen.Disconnected.IsZero() {
							return fmt.Errorf("the end of its connection is not stored: %+v", seen)
						}
						return nil
					})
				}
			}
			sensors.publish(retain(prefix+"steady/data", "2", 1), retain(prefix+"changing/data", "9", 1))
			o.awaitReadings(t, "changing", "value", append(changes, 9)...)
			o.awaitReadings(t, "steady", "value", 2, 2)
			o.awaitReadings(t, "dead", "value", 1)
			o.awaitPresence(t, "sensor:steady", true)
			var now keepmq.Connection
			o.call(t, http.MethodGet, o.devicePath("sensor:dead")+"/connection", nil, &now)
			same(t, "the dead sensor", []any{now.Connected, now.Since, now.Disconnected}, []any{false, seen.Since, seen.Disconnected})
		})
	}
}

// A device that wakes up to publish an unchanged retained value looks like a bridge that replays, but each is a reading.
func TestUnchangedValueOfADeviceIsAReading(t *testing.T) {
	t.Parallel()
	s := start(t)
	o := s.org(t, "plain")
	s.command(t)("type", "create", "sensor", "--events", "{device}/data", "--org", o.id)
	sleeper := o.user(t, "sleeper")
	for _, version := range []string{"mqttv311", "mqttv311", "mqttv5"} {
		s.mustPub(t, sleeper, "-V", version, "-q", "1", "-r", "-t", "cellar/data", "-m", "7")
	}
	o.awaitReadings(t, "cellar", "value", 7, 7, 7)
}

// A Mosquitto without persistence gets its retained messages back, and keeps what is newer.
func TestBridgeRefillsTheOtherBroker(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	for _, version := range []string{"3.1.1", "5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			o, far := s.org(t, "plain"), roomyMosquitto(t, "")
			here := newBridgeEnd(t, "KeepMQ", o.mqttAddress(), o.TLS(), o.user(t, "tester"))
			here.publish(retain("out/a", "1", 2), retain("both/ours", "2", 1))
			far.end().publish(retain("both/theirs", "3", 1), retain("both/newer", "4", 1))
			o.bridge(t, far, "site", map[string]any{"mqtt_version": version}, topics("out", "out/#", 2, "", ""), topics("both", "both/#", 1, "", ""))
			want := map[string]string{"out/a": "1", "both/ours": "2", "both/theirs": "3", "both/newer": "4"}
			here.awaitRetained(want)
			far.end().awaitRetained(want)

			s.command(t)("bridge", "disable", "site", "--org", o.id)
			far.kill()
			far.start()
			there := far.end()
			there.publish(retain("both/newer", "5", 1))
			s.command(t)("bridge", "enable", "site", "--org", o.id)
			want["both/newer"] = "5"
			there.awaitRetained(want)
			here.awaitRetained(want)
		})
	}
}

// A bridge that cannot send its retained messages again says so, and carries the rest.
func TestBridgeCannotResend(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	o, far, keepmq := s.org(t, "plain"), roomyMosquitto(t, ""), s.command(t)
	here, there := newBridgeEnd(t, "KeepMQ", o.mqttAddress(), o.TLS(), o.user(t, "tester")), far.end()
	o.bridge(t, far, "site", nil, topics("out", "out/#", 1, "", ""))
	o.becomes(t, "site", "connected")
	keepmq("bridge", "disable", "site", "--org", o.id)
	here.publish(retain("out/a", "1", 0), retain("out/b", "2", 0))
	keepmq("limit", "set", "client.subscriptions=1", "--org", o.id)
	keepmq("bridge", "enable", "site", "--org", o.id)
	require.EventuallyOK(t, timeout, "an alert is raised", func() error {
		if alerts := keepmq("alert", "list", "--json", "--org", o.id); !strings.Contains(alerts, "could not be sent again") {
			return fmt.Errorf("the alerts are %s", alerts)
		}
		return nil
	})
	here.publish(retain("out/c", "3", 1))
	there.awaitRetained(map[string]string{"out/c": "3"})
	same(t, "last error", o.state(t, "site").State.Error, "")
}

// A broker that refuses the bridge bit gets a plain connection, over which retained topics still stay current.
func TestBridgeWithoutTheBridgeBit(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	for name, answer := range map[string]string{"refuses": "\x20\x02\x00\x01", "closes": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, far := s.org(t, "plain"), roomyMosquitto(t, "")
			here, there := newBridgeEnd(t, "KeepMQ", o.mqttAddress(), o.TLS(), o.user(t, "tester")), far.end()
			settings := map[string]any{"mqtt_version": "3.1.1", "address": strictListener(t, far, answer)}
			there.publish(retain("door/front", "open", 1), retain("door/back", "open", 1))
			o.bridge(t, far, "site", settings, topics("in", "door/#", 1, "", ""))
			here.awaitRetained(map[string]string{"door/front": "open", "door/back": "open"})
			there.publish(client.Message{Topic: "door/bell", Payload: []byte("ring"), QoS: 1}, retain("door/front", "shut", 1), retain("door/back", "", 1))
			here.awaitRetained(map[string]string{"door/front": "shut", "door/back": "", "door/bell": ""})

			o.bridge(t, far, "loop", settings, topics("both", "lamp/#", 1, "", ""))
			require.EventuallyOK(t, timeout, "the loop is reported", func() error {
				if got := o.state(t, "loop").State; !strings.Contains(got.Error, "would come back") {
					return fmt.Errorf("the bridge is %+v", got)
				}
				return nil
			})
		})
	}
}

// strictListener stands before a Mosquitto, and ends a connection with the bridge bit after an answer.
func strictListener(t *testing.T, far *other, answer string) string {
	pair, err := tls.LoadX509KeyPair(far.path("cert.pem"), far.path("key.pem"))
	require.OK(t, err)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12})
	require.OK(t, err)
	config := far.clientTLS()
	var parts sync.WaitGroup
	serve := func(c net.Conn) {
		defer c.Close()
		first := make([]byte, 4096)
		n, _ := c.Read(first)
		if strings.Contains(string(first[:n]), "MQTT\x84") {
			_, _ = io.WriteString(c, answer)
			return
		}
		behind, err := tls.Dial("tcp", far.address(), config)
		if err != nil {
			return
		}
		_, _ = behind.Write(first[:n])
		parts.Go(func() {
			defer behind.Close()
			_, _ = io.Copy(behind, c)
		})
		_, _ = io.Copy(c, behind)
	}
	parts.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			parts.Go(func() { serve(c) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		far.kill()
		parts.Wait()
	})
	return listener.Addr().String()
}
