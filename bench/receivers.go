package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// allEvents is the filter for the events of all devices in an iot-2 organisation.
const allEvents = "iot-2/type/+/id/+/evt/+/fmt/+"

// A backEndSpec describes the applications that receive a site's events, each with a persistent session.
type backEndSpec struct {
	count     int // several share one subscription
	guarantee guarantee
}

// backEnds receive the events of sensors, and acknowledge them at once.
type backEnds struct {
	fleet    *sensors
	clients  []*client
	readers  sync.WaitGroup
	received atomic.Int64
	waits    timings // from sending a message to its delivery
}

// connectBackEnds subscribes to the events of a fleet that has not sent any yet. The caller must close the result.
func connectBackEnds(ctx context.Context, b *Broker, org string, spec backEndSpec, fleet *sensors) (*backEnds, error) {
	var app struct{ Key, Token string }
	if err := b.api.post(ctx, "/orgs/"+org+"/apps", map[string]string{"name": "backend"}, &app); err != nil {
		return nil, err
	}
	filter := allEvents
	if spec.count > 1 {
		filter = "$share/workers/" + filter
	}
	clients, err := b.open(ctx, spec.count, func(i int) (*client, error) {
		id := fmt.Sprintf("a:%s:backend-%d", org, i)
		c, err := b.enter(ctx, i, login{tls: b.TLS, id: id, username: app.Key, password: secret.New(app.Token)})
		if err != nil {
			return nil, err
		}
		if err := c.subscribe(filter, spec.guarantee.qos()); err != nil {
			_ = c.leave() // the refusal is the error to report
			return nil, err
		}
		return c, nil
	})
	if err != nil {
		return nil, err
	}
	fleet.timeDelivery = true
	e := &backEnds{fleet: fleet, clients: clients}
	for _, c := range clients {
		e.readers.Go(func() {
			if err := c.read(e); err != nil {
				fleet.fail(fmt.Errorf("a back end's connection ended: %w", err))
			}
		})
	}
	return e, nil
}

func (e *backEnds) close() {
	closeAll(e.clients)
	e.readers.Wait()
}

// handle times and acknowledges a message. A device's messages arrive in order, so the payload needs no time.
func (e *backEnds) handle(c *client, h mqtt.Header, body []byte) error {
	if h.Type == mqtt.PUBREL {
		id, err := acknowledgedID(h, body)
		if err != nil {
			return err
		}
		c.answer(mqtt.PUBCOMP, id)
		return nil
	}
	if h.Type != mqtt.PUBLISH {
		return fmt.Errorf("a back end got %v", h.Type)
	}
	var message mqtt.Publish
	if err := message.Decode(h.Flags, body, version); err != nil {
		return err
	}
	_, rest, _ := strings.Cut(string(message.Topic), "/id/d")
	number, _, _ := strings.Cut(rest, "/")
	i, err := strconv.Atoi(number)
	if err != nil || i >= len(e.fleet.all) {
		return fmt.Errorf("no sensor has the topic %s", message.Topic)
	}
	sent, ok := e.fleet.all[i].undelivered.pop()
	if !ok {
		return fmt.Errorf("more messages arrived on %s than were sent", message.Topic)
	}
	e.waits.add(time.Since(sent))
	e.received.Add(1)
	switch message.QoS {
	case 1:
		c.answer(mqtt.PUBACK, message.PacketID)
	case 2:
		c.answer(mqtt.PUBREC, message.PacketID)
	}
	return nil
}

// allowLoopbackRoutes is the configuration of a server whose routes may reach this machine.
const allowLoopbackRoutes = "routes: {allow: [127.0.0.0/8, '::1/128']}\n"

// A sink is a web service on loopback that takes the messages of a route.
type sink struct {
	server *httptest.Server

	mu  sync.Mutex // guards ids
	ids map[string]bool
}

// routeToSink starts a sink, and routes all events of an organisation to it. The caller must close its server.
func routeToSink(ctx context.Context, b *Broker, org string) (*sink, error) {
	dir, remove, err := tempDir("sink")
	if err != nil {
		return nil, err
	}
	defer remove()
	id, err := newIdentity(dir)
	if err != nil {
		return nil, err
	}
	certificate, err := tls.LoadX509KeyPair(id.cert, id.key)
	if err != nil {
		return nil, err
	}
	root, err := os.ReadFile(id.rootFile)
	if err != nil {
		return nil, err
	}
	k := &sink{ids: map[string]bool{}}
	k.server = httptest.NewUnstartedServer(k)
	k.server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	k.server.StartTLS()
	route := map[string]string{"name": "sink", "from": allEvents, "to": k.server.URL + "/in", "ca": string(root)}
	if err := b.api.post(ctx, "/orgs/"+org+"/routes", route, new(any)); err != nil {
		k.server.Close()
		return nil, err
	}
	status := router{Broker: b, path: "/orgs/" + org + "/routes/sink"}
	if err := status.await(ctx, func(s routeStatus) bool { return s.State == "running" }); err != nil {
		k.server.Close()
		return nil, err
	}
	return k, nil
}

func (k *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var batch struct{ Messages []struct{ ID string } }
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, message := range batch.Messages {
		k.ids[message.ID] = true
	}
}

// received returns how many different messages have arrived. A route may repeat one.
func (k *sink) received() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return int64(len(k.ids))
}
