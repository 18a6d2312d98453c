package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
)

// A habit is how a device sends its five readings. The zero value is the device of the rows ordinary:
// it reports on a timer, in one message with QoS 1, over an MQTT connection of its own that stays open.
type habit struct {
	transport  transport
	guarantee  guarantee
	random     bool // the gaps between reports are exponentially distributed
	fiveTopics bool // each reading is a message of its own
	persistent bool // its session outlasts the connection
	retain     bool
}

// A transport is how a device's messages reach the server.
type transport int

const (
	viaMQTT          transport = iota
	viaWebSocket               // MQTT over a WebSocket
	viaHTTP                    // a request for each message, over a connection that stays open
	viaNewConnection           // an MQTT connection for each report, which ends after the PUBACK
	viaGateway                 // the connection of a gateway with up to devicesPerGateway devices
	viaZigbee2MQTT             // one connection for all devices
)

const devicesPerGateway = 100

// A guarantee is a QoS level, numbered so that the usual one is the zero value.
type guarantee int

const (
	atLeastOnce guarantee = iota
	atMostOnce
	exactlyOnce
)

func (g guarantee) qos() byte {
	return [...]byte{atMostOnce: 0, atLeastOnce: 1, exactlyOnce: 2}[g]
}

// mixedHabits are those of the row habit-mixed. They all keep their connections open, and fit into
// one iot-2 organisation, which has neither retained messages nor presets.
var mixedHabits = []habit{
	{},
	{random: true},
	{persistent: true},
	{fiveTopics: true},
	{guarantee: atMostOnce},
	{guarantee: atMostOnce, random: true},
	{guarantee: exactlyOnce},
	{guarantee: exactlyOnce, persistent: true, random: true},
	{transport: viaWebSocket},
	{transport: viaHTTP},
	{transport: viaGateway},
	{transport: viaGateway, random: true},
}

// drawHabits returns a habit for each of n devices, drawn evenly from choices. Without choices, all are ordinary.
func drawHabits(choices []habit, n int, seed uint64) []habit {
	habits := make([]habit, n)
	if len(choices) == 0 {
		return habits
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range habits {
		habits[i] = choices[random.IntN(len(choices))]
	}
	return habits
}

// A habitFleet describes two rows: habit-NAME on one server, and habit-cluster-NAME on three nodes.
type habitFleet struct {
	name, title string
	spec        siteSpec // without the number of devices and the seed, which are flags
}

func habitFleets() []habitFleet {
	all := func(h habit) []habit { return []habit{h} }
	oneBackEnd := backEndSpec{count: 1}
	return []habitFleet{
		{"timer", "on a timer, QoS 1", siteSpec{}},
		{"qos0", "QoS 0", siteSpec{habits: all(habit{guarantee: atMostOnce})}},
		{"random", "at random moments", siteSpec{habits: all(habit{random: true})}},
		{"backend", "a back end with a persistent session", siteSpec{backEnds: oneBackEnd}},
		{"five-topics", "five topics with one number each", siteSpec{habits: all(habit{fiveTopics: true})}},
		{"connecting", "a tenth of the devices, which connect for each report", siteSpec{habits: all(habit{transport: viaNewConnection})}},
		{"qos2", "QoS 2", siteSpec{habits: all(habit{guarantee: exactlyOnce})}},
		{"qos2-persistent", "QoS 2 from persistent sessions", siteSpec{habits: all(habit{guarantee: exactlyOnce, persistent: true})}},
		{"qos2-backend", "QoS 2, also to a back end", siteSpec{
			habits:   all(habit{guarantee: exactlyOnce}),
			backEnds: backEndSpec{count: 1, guarantee: exactlyOnce},
		}},
		{"retained", "retained, on mapped topics", siteSpec{
			habits:  all(habit{retain: true}),
			mapping: map[string]any{"events": []string{"site/{device}/{event}"}, "confine": true},
		}},
		{"websocket", "WebSocket", siteSpec{habits: all(habit{transport: viaWebSocket})}},
		{"http", "HTTP over kept connections", siteSpec{habits: all(habit{transport: viaHTTP})}},
		{"gateways", "gateways of 100 devices", siteSpec{habits: all(habit{transport: viaGateway})}},
		{"zigbee2mqtt", "Zigbee2MQTT at its defaults: QoS 0, not retained", siteSpec{
			habits:  all(habit{transport: viaZigbee2MQTT, guarantee: atMostOnce}),
			mapping: map[string]any{"preset": "zigbee2mqtt"},
		}},
		{"formula", "one computed channel", siteSpec{formula: "temperature + humidity + pressure"}},
		{"shared", "a shared subscription of three persistent back ends", siteSpec{backEnds: backEndSpec{count: 3}}},
		{"route", "a route to a web service", siteSpec{route: true}},
		{"partitions", "six partitions", siteSpec{partitions: 6}},
		{"mixed", "mixed habits, a back end and a route", siteSpec{habits: mixedHabits, backEnds: oneBackEnd, route: true}},
		{"series", "beside the timers: series of 20, one message at a time", siteSpec{probe: series{messages: 20, window: 1}.run}},
		{"backlog", "beside the timers: backlogs of 1,000, ten at a time", siteSpec{probe: series{messages: 1000, window: 10}.run}},
		{"command", "beside the timers: commands and their replies", siteSpec{probe: sendCommands}},
	}
}

// The beginnings of the rows' names.
const (
	habitPrefix        = "habit-"
	habitClusterPrefix = "habit-cluster-"
)

// habitRows measure fleets that send the same readings in different ways.
func habitRows() []row {
	var single, clustered []row
	for _, fleet := range habitFleets() {
		single = append(single, row{habitPrefix + fleet.name, fleet.title, habitRow(fleet.spec, false)})
		clustered = append(clustered, row{habitClusterPrefix + fleet.name, "three nodes, " + fleet.title, habitRow(fleet.spec, true)})
	}
	return append(single, clustered...)
}

// habitRow measures a fleet with history on each build. Unless spec has a number of devices, the flag gives it.
func habitRow(spec siteSpec, onCluster bool) func(context.Context, *bench, *Result) error {
	return func(ctx context.Context, b *bench, r *Result) error {
		spec := spec
		spec.history = true
		spec.seed = b.seed
		if spec.devices == 0 {
			spec.devices = b.devices
		}
		if spec.connectsForEachReport() {
			spec.devices = max(spec.devices/10, 1)
		}
		return b.each(ctx, r, isSingleServer, func(p Peer) error {
			build := p.Name()
			if onCluster {
				p = cluster{p.(keepmq)}
			}
			return b.ownSite(ctx, p, spec, func(s *site) error {
				s.name = build
				return b.measureOrdinary(ctx, r, s)
			})
		})
	}
}

// addHabitRatios compares each habit with the reference rows of its goal, if they were part of the same run.
func addHabitRatios(rows []Result) {
	named := func(name string) Result {
		i := slices.IndexFunc(rows, func(r Result) bool { return r.Name == name })
		if i < 0 {
			return Result{}
		}
		return rows[i]
	}
	for i := range rows {
		r := &rows[i]
		if !strings.HasPrefix(r.Name, habitPrefix) {
			continue
		}
		timer := habitPrefix + "timer"
		if strings.HasPrefix(r.Name, habitClusterPrefix) {
			timer = habitClusterPrefix + "timer"
		} else {
			r.addRatio("CPU per report / row connect", r.values(cpuPerReport), named("connect").values(cpuPerConnect))
		}
		if r.Name != timer {
			r.addRatio("CPU / timer", r.values(coreShare), named(timer).values(coreShare))
			r.addRatio("written / timer", r.values(writtenDaily), named(timer).values(writtenDaily))
		}
	}
}

// values returns the numbers of a measure by peer, or nil if the row does not have it.
func (r Result) values(measure string) map[string][]float64 {
	for _, m := range r.Measures {
		if m.Name == measure {
			return m.Values
		}
	}
	return nil
}

// addRatio notes the ratio of the medians for each peer that has both.
func (r *Result) addRatio(measure string, own, reference map[string][]float64) {
	for peer, values := range own {
		if divisor := median(reference[peer]); divisor > 0 {
			r.add(measure, peer, median(values)/divisor)
		}
	}
}
