package main

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// A link carries the messages of one or more sensors to the server.
type link interface {
	// send starts to send a message, and does not keep payload. Unless the message has QoS 0, the link
	// later calls s.acknowledged from another goroutine, or fails the fleet.
	send(s *sensor, topic string, payload []byte) error
	close()
}

// An mqttLink is an MQTT connection that stays open.
type mqttLink struct {
	c *client

	writing sync.Mutex // guards the fields up to mu, and is held during a write
	publish mqtt.Publish
	packet  []byte
	lastID  uint16

	mu      sync.Mutex // guards pending
	pending map[uint16]pendingMessage
}

// A pendingMessage awaits its PUBACK or PUBCOMP.
type pendingMessage struct {
	sensor *sensor
	sent   time.Time
}

// linkMQTT wraps c in a link. The fleet closes c in the end.
func (f *sensors) linkMQTT(c *client) link {
	l := &mqttLink{c: c, pending: map[uint16]pendingMessage{}}
	f.links = append(f.links, l)
	f.workers.Go(func() {
		if err := c.read(l); err != nil {
			f.fail(fmt.Errorf("a device's connection ended: %w", err))
		}
	})
	return l
}

// send writes the message in a TLS record of its own.
func (l *mqttLink) send(s *sensor, topic string, payload []byte) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.publish = mqtt.Publish{QoS: s.habit.guarantee.qos(), Retain: s.habit.retain, Topic: append(l.publish.Topic[:0], topic...), Payload: payload}
	if l.publish.QoS > 0 {
		l.lastID = l.lastID%math.MaxUint16 + 1
		l.publish.PacketID = l.lastID
		l.mu.Lock()
		l.pending[l.lastID] = pendingMessage{s, time.Now()}
		l.mu.Unlock()
	}
	l.packet = l.publish.Append(l.packet[:0], version)
	_, err := l.c.stream.Write(l.packet)
	return l.c.unlessLeaving(err)
}

func (l *mqttLink) handle(c *client, h mqtt.Header, body []byte) error {
	if h.Type != mqtt.PUBACK && h.Type != mqtt.PUBREC && h.Type != mqtt.PUBCOMP {
		return fmt.Errorf("a device got %v", h.Type)
	}
	id, err := acknowledgedID(h, body)
	if err != nil {
		return err
	}
	if h.Type == mqtt.PUBREC {
		c.answer(mqtt.PUBREL, id)
		return nil
	}
	l.mu.Lock()
	message, ok := l.pending[id]
	delete(l.pending, id)
	l.mu.Unlock()
	if !ok {
		return fmt.Errorf("a device got %v for the unknown packet %d", h.Type, id)
	}
	return message.sensor.acknowledged(message.sent)
}

func (l *mqttLink) close() {
	_ = l.c.leave() // the server may have ended it
}

// A blockingLink sends each message with a call that returns at its acknowledgement. It makes one call at a time.
type blockingLink struct {
	// exchange sends a message, and returns the time at which it was sent.
	exchange func(topic string, payload []byte) (time.Time, error)
	release  func()     // frees the link's connections; it may be nil
	busy     sync.Mutex // held during exchange
}

func (l *blockingLink) send(s *sensor, topic string, payload []byte) error {
	payload = slices.Clone(payload)
	s.fleet.workers.Go(func() {
		l.busy.Lock()
		defer l.busy.Unlock()
		sent, err := l.exchange(topic, payload)
		if err != nil {
			s.fleet.fail(err)
			return
		}
		if err := s.acknowledged(sent); err != nil {
			s.fleet.fail(err)
		}
	})
	return nil
}

func (l *blockingLink) close() {
	if l.release != nil {
		l.release()
	}
}

// linkConnecting returns a link that makes a full TLS handshake for each message, sends it with QoS 1,
// and disconnects after the PUBACK. i chooses the node.
func (f *sensors) linkConnecting(b *Broker, i int, device login) link {
	return &blockingLink{exchange: func(topic string, payload []byte) (time.Time, error) {
		dialled := time.Now()
		c, err := b.enter(f.ctx, i, device)
		if err != nil {
			return time.Time{}, err
		}
		defer c.leave() //nolint:errcheck // the server may be faster in closing
		sent := time.Now()
		if err := c.publishAndWait(topic, payload); err != nil {
			return sent, err
		}
		f.connectWaits.add(time.Since(dialled))
		return sent, nil
	}}
}

// publishAndWait sends a message with QoS 1, and waits for its PUBACK.
func (c *client) publishAndWait(topic string, payload []byte) error {
	h, _, err := c.ask(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte(topic), Payload: payload})
	if err != nil {
		return fmt.Errorf("publish on %s: %w", topic, err)
	}
	if h.Type != mqtt.PUBACK {
		return fmt.Errorf("publish on %s: got %v", topic, h.Type)
	}
	return nil
}

// linkHTTP returns a link that posts each message over a connection of its own, which the first message opens.
// Its topics are the paths of the requests. i chooses the node.
func (f *sensors) linkHTTP(b *Broker, i int, org string, device login) link {
	transport := &http.Transport{TLSClientConfig: device.tls, DisableCompression: true}
	post := func(path string, payload []byte) (time.Time, error) {
		sent := time.Now()
		request, err := http.NewRequestWithContext(f.ctx, http.MethodPost, "https://"+b.addrOf(i)+path, bytes.NewReader(payload))
		if err != nil {
			return sent, err
		}
		request.Host = org + ".messaging.localhost"
		request.Header.Set("Content-Type", "application/json")
		request.SetBasicAuth(device.username, device.password.Reveal())
		response, err := transport.RoundTrip(request)
		if err != nil {
			return sent, fmt.Errorf("POST %s: %w", path, err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return sent, fmt.Errorf("POST %s: %s: %s", path, response.Status, text)
		}
		return sent, err
	}
	l := &blockingLink{exchange: post, release: transport.CloseIdleConnections}
	f.links = append(f.links, l)
	return l
}
