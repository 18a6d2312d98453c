package payload

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// rebirthPause is the least time between two requests to an edge node.
	rebirthPause = 30 * time.Second
	seqModulus   = 256
)

// sparkplug reads Sparkplug B. An edge node is the device GROUP/NODE, and each of its devices GROUP/NODE/DEVICE.
type sparkplug struct {
	room     *Room
	nodes    map[string]*edgeNode
	declared int
}

type edgeNode struct {
	name   string
	births map[string]*birth // its own and its devices', by name

	seq     uint64
	hasSeq  bool
	heard   time.Time
	askedAt time.Time // for a rebirth
}

// A sparkplugMessage is a message with its topic and payload read.
type sparkplugMessage struct {
	*Message
	*sparkplugPayload
	node     *edgeNode
	device   string
	commands string // the node's NCMD topic
}

func newSparkplug(c Config) Decoder {
	d := &sparkplug{room: c.Room, nodes: map[string]*edgeNode{}}
	for name, state := range c.States {
		b, node := &birth{}, d.node(strings.Split(name, "/"))
		if node != nil && json.Unmarshal([]byte(state), b) == nil {
			d.remember(node, name, b)
		}
	}
	return d
}

// node returns the edge node that a device's levels name, or nil if there is no room.
func (d *sparkplug) node(levels []string) *edgeNode {
	name := strings.Join(levels[:min(2, len(levels))], "/")
	if d.nodes[name] == nil && len(d.nodes) < d.room.Devices() {
		d.nodes[name] = &edgeNode{name: name, births: map[string]*birth{}}
	}
	return d.nodes[name]
}

// remember replaces a birth, and reports whether there is room. Without room it forgets the old one.
func (d *sparkplug) remember(node *edgeNode, name string, b *birth) bool {
	d.declared -= node.births[name].size()
	delete(node.births, name)
	if d.declared+b.size() > d.room.Channels() {
		return false
	}
	d.declared += b.size()
	node.births[name] = b
	return true
}

// Declares implements Dependent.
func (*sparkplug) Declares(m *Message) bool { return strings.Contains(m.Topic.String(), "BIRTH/") }

// Decode implements Decoder.
func (d *sparkplug) Decode(raw *Message, out *Result) {
	levels, names := strings.Split(raw.Topic.String(), "/"), strings.Split(raw.Match.Device, "/")
	at := len(levels) - len(names) // of the message type, which follows the group
	// Sparkplug retains none of these messages. One that is retained may be of any session.
	if raw.Replayed || len(names) < 2 || at < 1 {
		return
	}
	p, err := parseSparkplug(raw.Payload)
	if err != nil {
		out.Problem("protobuf", 1, "A payload is not Sparkplug B, is compressed, or has more than 50,000 metrics. Check what publishes below the type's prefix.")
		return
	}
	m := sparkplugMessage{Message: raw, sparkplugPayload: p, device: raw.Match.Device}
	if len(raw.Topic.String()) <= maxNameSize {
		m.node = d.node(names)
	}
	if m.node == nil {
		out.tooMany("edge nodes")
		return
	}
	m.commands = strings.Join(levels[:at], "/") + "/NCMD/" + names[1]
	switch levels[at] {
	case "NBIRTH":
		m.node.seq, m.node.hasSeq, m.node.heard = p.seq, p.hasSeq, m.Arrived
		d.birth(m, &birth{Session: m.Arrived.UnixMilli(), BdSeq: p.bdSeq()}, out)
	case "DBIRTH":
		m.checkSeq(out)
		d.birth(m, &birth{Session: m.node.session()}, out)
	case "NDATA", "DDATA":
		m.checkSeq(out)
		m.data(out)
	case "NDEATH":
		m.nodeDeath(out)
	case "DDEATH":
		m.checkSeq(out)
		m.node.bury(m.device, out)
	}
}

// session returns the Session of the node's birth, or 0 if the node is not alive.
func (n *edgeNode) session() int64 {
	if own := n.births[n.name]; own != nil && !own.Dead {
		return own.Session
	}
	return 0
}

func (d *sparkplug) birth(m sparkplugMessage, b *birth, out *Result) {
	b.Aliases, b.Metrics, b.Since = map[uint64]string{}, map[string]metricType{}, m.Arrived.UnixMilli()
	if !b.declare("", m.metrics) {
		out.Problem("duplicate alias", 0, "A birth gives two metrics the same alias, so that data with it is left out. Give each metric its own.")
	}
	before := m.node.births[m.device]
	if before != nil && maps.Equal(before.Aliases, b.Aliases) && maps.Equal(before.Metrics, b.Metrics) {
		b.Since = min(b.Since, before.Since)
	}
	if b.Session == 0 {
		m.requestRebirth(out)
	}
	u, _ := m.readings(b)
	u.State = b.text()
	if !d.remember(m.node, m.device, b) {
		out.tooMany("metrics")
		u.State = (&birth{Dead: true}).text()
	}
	out.add(u)
}

func (b *birth) text() string {
	encoded, _ := json.Marshal(b) // it has only strings and integers
	return string(encoded)
}

// readings returns the message's metrics, and reports whether the birth declares every metric that needs a declaration.
func (m sparkplugMessage) readings(b *birth) (Update, bool) {
	r := metricReader{builder: newBuilder(m.Message), birth: b}
	r.read(metric{timestamp: m.timestamp}, m.metrics)
	if !r.at.IsZero() && !slices.ContainsFunc(m.metrics, func(x metric) bool { return x.historical }) {
		r.checkDelay(sparkplugTime(m.timestamp))
	}
	return Update{Device: m.device, Presence: Online, Event: r.event(), Info: r.info}, !r.undeclared
}

func (m sparkplugMessage) data(out *Result) {
	b := m.node.births[m.device]
	valid := b != nil && !b.Dead && b.Session == m.node.session() && b.Since <= m.Arrived.UnixMilli()
	if !valid {
		b = &birth{}
	}
	u, declared := m.readings(b)
	if !valid || !declared {
		m.requestRebirth(out)
	}
	out.add(u)
}

// checkSeq counts the messages that are missing before this one.
func (m sparkplugMessage) checkSeq(out *Result) {
	n := m.node
	if !m.hasSeq {
		return
	}
	step := (m.seq - n.seq) % seqModulus
	again := m.Arrived.Before(n.heard) // the mapper repeats a batch that it could not store
	if n.hasSeq && step > 1 && !again {
		out.Problem("sequence", int(step-1), "Messages of an edge node are missing or out of order. It is asked for a rebirth; check its connection.")
		m.requestRebirth(out)
	}
	n.seq, n.hasSeq, n.heard = m.seq, true, m.Arrived
}

func (m sparkplugMessage) requestRebirth(out *Result) {
	if m.Arrived.Sub(m.node.askedAt) < rebirthPause {
		return
	}
	m.node.askedAt = m.Arrived
	out.Requests = append(out.Requests, Request{Topic: m.commands, Payload: rebirthPayload(m.Arrived)})
}

// nodeDeath takes a node and its devices offline, unless the death is the late will of an earlier session.
func (m sparkplugMessage) nodeDeath(out *Result) {
	own, bdSeq := m.node.births[m.node.name], m.bdSeq()
	if own != nil && own.BdSeq != nil && bdSeq != nil && *own.BdSeq != *bdSeq {
		return
	}
	m.node.hasSeq = false
	if own == nil {
		m.node.bury(m.node.name, out)
	}
	for _, name := range slices.Sorted(maps.Keys(m.node.births)) {
		m.node.bury(name, out)
	}
}

func (n *edgeNode) bury(name string, out *Result) {
	u := Update{Device: name, Presence: Offline}
	if b := n.births[name]; b != nil && !b.Dead {
		b.Dead = true
		u.State = b.text()
	}
	out.add(u)
}
