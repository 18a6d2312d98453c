package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
)

// A site is a fleet of sensors with the servers that take its events.
type site struct {
	name      string
	prefix    string // of the names of its measures
	sensors   *sensors
	processes []*process
	// count returns how many events of the first sensor are recorded. It is nil if none are.
	count func(context.Context) (int64, error)
	// flush writes the recorded events in their final form.
	flush func(context.Context) error

	// Only a site on KeepMQ has the fields below.
	spec     siteSpec
	broker   *Broker
	org      string
	backEnds *backEnds // nil: none
	sink     *sink     // nil: there is no route
}

// A siteSpec describes the organisation of a site on KeepMQ.
type siteSpec struct {
	devices    int
	history    bool
	partitions int            // 0: none
	formula    string         // of one more channel, if any
	mapping    map[string]any // of the sensors' type, in a plain organisation; nil: the profile is iot-2
	habits     []habit        // from which each device draws one; empty: the ordinary one
	seed       uint64         // of that draw
	backEnds   backEndSpec
	route      bool // all events go to a sink too
	// probe, if set, uses one more device while the sensors are measured, and notes how long that waits.
	probe func(context.Context, probe, *Result) error
}

func (spec siteSpec) connectsForEachReport() bool {
	return len(spec.habits) == 1 && spec.habits[0].transport == viaNewConnection
}

// formulaChannel is the channel that a site's formula computes.
const formulaChannel = "computed"

// ownSite calls use with a fresh KeepMQ, to which registered devices are connected. With history, their
// organisation has the default settings, except for its rate limits and one alarm rule that never fires.
func (b *bench) ownSite(ctx context.Context, p Peer, spec siteSpec, use func(*site) error) error {
	config := ""
	if spec.route {
		config = allowLoopbackRoutes
	}
	return b.fresh(ctx, p, config, func(broker *Broker) error {
		broker.api.client.Timeout = time.Minute
		org, err := sensorOrg(ctx, broker.api, spec)
		if err != nil {
			return err
		}
		s := &site{name: historyOffName, spec: spec, broker: broker, org: org, sensors: newSensors(ctx), processes: []*process{broker.proc}}
		defer s.close()
		for _, node := range broker.others {
			s.processes = append(s.processes, node.proc)
		}
		if err := s.connectSensors(ctx); err != nil {
			return err
		}
		if err := s.connectReceivers(ctx); err != nil {
			return err
		}
		if spec.history {
			s.name = p.Name()
			s.count = func(ctx context.Context) (int64, error) { return countReadings(ctx, broker.api, org) }
			s.flush = func(ctx context.Context) error { // setting a retention flushes
				return broker.api.call(ctx, http.MethodPatch, "/orgs/"+org+"/recording", map[string]any{"raw_days": 30}, new(any))
			}
		}
		return use(s)
	})
}

func (s *site) close() {
	s.sensors.close()
	if s.backEnds != nil {
		s.backEnds.close()
	}
	if s.sink != nil {
		s.sink.server.Close()
	}
}

// sensorOrg creates the sensors' organisation and type, and returns the organisation's id.
func sensorOrg(ctx context.Context, a *api, spec siteSpec) (string, error) {
	var org struct{ ID string }
	// The id decides which node of a cluster leads its messages, so it is the same in every run.
	wanted := map[string]any{"id": "sensor", "name": "sensors", "profile": "iot-2"}
	sensorType := map[string]any{"id": "sensor"}
	if spec.mapping != nil {
		wanted["profile"] = "plain"
		sensorType["mapping"] = spec.mapping
	}
	if spec.partitions > 0 {
		wanted["partitions"] = spec.partitions
	}
	if err := a.post(ctx, "/orgs", wanted, &org); err != nil {
		return "", err
	}
	at := "/orgs/" + org.ID
	// Watson's plan, which a new organisation has, allows a device only five messages a second.
	if err := a.post(ctx, at+"/limits/preset", map[string]string{"name": "installation"}, new(any)); err != nil {
		return "", err
	}
	if err := a.post(ctx, at+"/types", sensorType, new(any)); err != nil {
		return "", err
	}
	if !spec.history {
		return org.ID, a.call(ctx, http.MethodPatch, at+"/recording", map[string]any{"enabled": false}, new(any))
	}
	if spec.formula != "" {
		channels := map[string]any{"channels": []map[string]string{{"channel": formulaChannel, "formula": spec.formula}}}
		if err := a.call(ctx, http.MethodPut, at+"/types/sensor/channels", channels, new(any)); err != nil {
			return "", err
		}
	}
	rule := map[string]any{"name": "hot", "channel": sensorFields[0], "above": 1e6}
	return org.ID, a.post(ctx, at+"/alarm-rules", rule, new(any))
}

// A newDevice is a device or gateway to register.
type newDevice struct {
	Type    string `json:"type"`
	ID      string `json:"id"`
	Gateway string `json:"gateway,omitempty"`
}

// register registers devices, and returns how each logs in.
func (s *site) register(ctx context.Context, devices []newDevice) (logins []login, _ error) {
	for some := range slices.Chunk(devices, 500) {
		var made struct {
			Items []struct {
				ClientID        string `json:"client_id"`
				Username, Token string
			}
		}
		if err := s.broker.api.post(ctx, "/orgs/"+s.org+"/device-imports", map[string]any{"devices": some, "no_scram": true}, &made); err != nil {
			return nil, err
		}
		for _, d := range made.Items {
			username := cmp.Or(d.Username, "use-token-auth") // only a plain organisation gives names
			logins = append(logins, login{tls: s.broker.TLS, id: d.ClientID, username: username, password: secret.New(d.Token), clean: true})
		}
	}
	return logins, nil
}

// connectSensors registers the sensors, and gives each the link of its habit.
func (s *site) connectSensors(ctx context.Context) error {
	habits := drawHabits(s.spec.habits, s.spec.devices, s.spec.seed)
	devices := make([]newDevice, len(habits))
	for i := range devices {
		devices[i] = newDevice{Type: "sensor", ID: fmt.Sprint("d", i)}
	}
	links := make([]link, len(habits))
	if err := s.connectGateways(ctx, habits, devices, links); err != nil {
		return err
	}
	if err := s.connectZigbee2MQTT(ctx, habits, links); err != nil {
		return err
	}
	logins, err := s.register(ctx, devices)
	if err != nil {
		return err
	}
	clients, err := s.broker.open(ctx, len(logins), func(i int) (*client, error) {
		h := habits[i]
		if h.transport != viaMQTT && h.transport != viaWebSocket {
			return nil, nil
		}
		view := *s.broker
		view.webSocket = h.transport == viaWebSocket
		logins[i].clean = !h.persistent
		return view.enter(ctx, i, logins[i])
	})
	if err != nil {
		return err
	}
	for i, h := range habits {
		switch {
		case clients[i] != nil:
			links[i] = s.sensors.linkMQTT(clients[i])
		case h.transport == viaHTTP:
			links[i] = s.sensors.linkHTTP(s.broker, i, s.org, logins[i])
		case h.transport == viaNewConnection:
			links[i] = s.sensors.linkConnecting(s.broker, i, logins[i])
		}
		s.sensors.add(h, links[i], func(event string) string { return s.topic(h, devices[i].ID, event) })
	}
	return nil
}

// connectGateways connects gateways for the devices with that habit, and fills in their gateway and their link.
func (s *site) connectGateways(ctx context.Context, habits []habit, devices []newDevice, links []link) error {
	var attached []int
	for i, h := range habits {
		if h.transport == viaGateway {
			attached = append(attached, i)
		}
	}
	if len(attached) == 0 {
		return nil
	}
	if err := s.broker.api.post(ctx, "/orgs/"+s.org+"/types", map[string]string{"id": "gateway", "class": "Gateway"}, new(any)); err != nil {
		return err
	}
	for n, members := range slices.Collect(slices.Chunk(attached, devicesPerGateway)) {
		id := fmt.Sprint("g", n)
		c, err := s.connectNew(ctx, n, newDevice{Type: "gateway", ID: id})
		if err != nil {
			return err
		}
		gateway := s.sensors.linkMQTT(c)
		for _, i := range members {
			devices[i].Gateway = "gateway:" + id
			links[i] = gateway
		}
	}
	return nil
}

// connectNew registers one device and connects it. i chooses the node.
func (s *site) connectNew(ctx context.Context, i int, device newDevice) (*client, error) {
	logins, err := s.register(ctx, []newDevice{device})
	if err != nil {
		return nil, err
	}
	return s.broker.enter(ctx, i, logins[0])
}

// connectZigbee2MQTT connects one MQTT user for all devices with that habit, and fills in their link.
func (s *site) connectZigbee2MQTT(ctx context.Context, habits []habit, links []link) error {
	if !slices.ContainsFunc(habits, func(h habit) bool { return h.transport == viaZigbee2MQTT }) {
		return nil
	}
	var user struct{ Username, Password string }
	if err := s.broker.api.post(ctx, "/orgs/"+s.org+"/users", map[string]string{"name": "zigbee2mqtt"}, &user); err != nil {
		return err
	}
	c, err := s.broker.enter(ctx, 0, login{tls: s.broker.TLS, id: "zigbee2mqtt", username: user.Username, password: secret.New(user.Password), clean: true})
	if err != nil {
		return err
	}
	bridge := s.sensors.linkMQTT(c)
	for i, h := range habits {
		if h.transport == viaZigbee2MQTT {
			links[i] = bridge
		}
	}
	return nil
}

// topic returns where a device with a habit sends an event.
func (s *site) topic(h habit, device, event string) string {
	switch {
	case h.transport == viaHTTP:
		return "/api/v0002/device/types/sensor/devices/" + device + "/events/" + event
	case h.transport == viaGateway:
		return "iot-2/type/sensor/id/" + device + "/evt/" + event + "/fmt/json"
	case h.transport == viaZigbee2MQTT:
		return "zigbee2mqtt/" + device
	case s.spec.mapping != nil:
		return "site/" + device + "/" + event
	}
	return deviceTopic(event)
}

// deviceTopic is the topic of a device's own event in an iot-2 organisation.
func deviceTopic(event string) string { return "iot-2/evt/" + event + "/fmt/json" }

// connectReceivers starts the site's back ends and its route, if it has any.
func (s *site) connectReceivers(ctx context.Context) (err error) {
	if s.spec.backEnds.count > 0 {
		s.backEnds, err = connectBackEnds(ctx, s.broker, s.org, s.spec.backEnds, s.sensors)
		if err != nil {
			return err
		}
	}
	if s.spec.route {
		s.sink, err = routeToSink(ctx, s.broker, s.org)
	}
	return err
}

// verify waits until everything that the sensors have sent is in the history, at the back ends and in the sink.
func (s *site) verify(ctx context.Context) error {
	if s.count == nil || len(s.sensors.all) == 0 {
		return nil
	}
	if s.broker == nil {
		return s.awaitRecorded(ctx)
	}
	channels := slices.Clone(sensorFields[:])
	if s.spec.formula != "" {
		channels = append(channels, formulaChannel)
	}
	for _, channel := range channels {
		if err := s.awaitReadings(ctx, channel, s.sensors.reports.Load()); err != nil {
			return err
		}
	}
	messages := s.sensors.messages.Load()
	if s.backEnds != nil {
		err := s.awaitCount("messages at the back ends", messages, func() (int64, error) { return s.backEnds.received.Load(), nil })
		if err != nil {
			return err
		}
	}
	if s.sink == nil {
		return nil
	}
	return s.awaitCount("messages in the sink", messages, func() (int64, error) { return s.sink.received(), nil })
}

// awaitReadings waits until a channel has exactly want readings, over all devices.
func (s *site) awaitReadings(ctx context.Context, channel string, want int64) error {
	query := url.Values{"query": {"sum(count_over_time(" + channel + "[1d]))"}}
	path := "/orgs/" + s.org + "/prometheus/api/v1/query?" + query.Encode()
	return s.awaitCount("readings of "+channel, want, func() (int64, error) {
		var answer struct {
			Data struct {
				Result []struct{ Value [2]json.Number } // a time, and the value
			}
		}
		if err := s.broker.api.call(ctx, http.MethodGet, path, nil, &answer); err != nil {
			return 0, err
		}
		if len(answer.Data.Result) == 0 {
			return 0, nil
		}
		sum, err := answer.Data.Result[0].Value[1].Float64()
		return int64(sum), err
	})
}

// awaitCount waits until count returns want. It fails if the count exceeds want, the wait times out, or a client has failed.
func (s *site) awaitCount(what string, want int64, count func() (int64, error)) error {
	ctx, cancel := context.WithTimeout(s.sensors.ctx, startTimeout)
	defer cancel()
	for {
		got, err := count()
		if err != nil {
			return fmt.Errorf("count the %s: %w", what, err)
		}
		if got == want {
			return nil
		}
		if got > want {
			return fmt.Errorf("there are %d %s, but only %d were sent", got, what, want)
		}
		if err := pause(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("there are %d of %d %s: %w", got, want, what, err)
		}
	}
}
