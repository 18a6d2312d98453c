package cluster

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// generatorVariable makes the test program a generator: a process with a part of a fleet.
// One process could not open enough files for all of it.
const generatorVariable = "KEEPMQ_TEST_GENERATOR"

const (
	generatorDials = 64                     // at a time
	generatorPause = 200 * time.Millisecond // before a device tries again
)

// A fleetPart is the first line of a generator's input.
type fleetPart struct {
	CAFile     string
	Source     string // its loopback address
	Brokers    []string
	Next       string // where the devices reconnect; "": at any of Brokers
	Logins     []deviceLogin
	Persistent bool // the devices keep their sessions
}

type deviceLogin struct{ ClientID, Token string }

// A round is each further line. Every device sends Times events, which it repeats until they are acknowledged.
// The generator answers at once with a tally, so the zero round only asks for that.
type round struct {
	Channel string
	Times   int
	Events  int     // of all devices together, in place of Times
	Rate    float64 // events a second
	Batch   int     // how many events a device sends in one write; 0: one

	ResetWait bool // of the tally
}

// A tally is what has happened to devices so far.
type tally struct {
	Connected, Acknowledged, Refused int
	Forgotten                        int            // reconnects that found no session
	Cuts                             map[string]int // connections that have ended, by broker
	LongestWait                      time.Duration  // for an acknowledgement
	Problem                          string         // the latest
}

type generator struct {
	fleetPart
	tls     *tls.Config
	dialing chan struct{}
	meters  []meter

	mu    sync.Mutex // guards tally
	tally tally
}

// A meter is a device that repeats its unacknowledged events on each new connection.
type meter struct {
	mu      sync.Mutex // guards the fields below
	conn    *conn      // nil: it is not connected
	lastID  uint16
	waiting []meterEvent // not acknowledged
}

type meterEvent struct {
	id      uint16
	channel string
	sent    time.Time
}

// runGenerator runs until its input ends. The process then exits, which ends the goroutines.
func runGenerator(input io.Reader, output io.Writer) {
	g := &generator{dialing: make(chan struct{}, generatorDials), tally: tally{Cuts: map[string]int{}}}
	in, out := json.NewDecoder(input), json.NewEncoder(output)
	if err := in.Decode(&g.fleetPart); err != nil {
		panic(err)
	}
	roots, err := os.ReadFile(g.CAFile)
	if err != nil {
		panic(err)
	}
	g.tls = trusting(roots)
	g.meters = make([]meter, len(g.Logins))
	for i := range g.meters {
		go g.keepConnected(i)
	}
	for r := (round{}); in.Decode(&r) == nil; {
		if r.ResetWait {
			g.note(func(t *tally) { t.LongestWait = 0 })
		}
		go g.report(r)
		g.note(func(t *tally) { _ = out.Encode(t) }) // the test notices
	}
}

func (g *generator) note(change func(*tally)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.tally)
}

// keepConnected starts with an even spread over the brokers, and then chooses at random.
func (g *generator) keepConnected(i int) {
	m := &g.meters[i]
	known := false
	for broker := g.Brokers[i%len(g.Brokers)]; ; broker = cmp.Or(g.Next, g.Brokers[rand.N(len(g.Brokers))]) {
		c, err := g.connect(broker, g.Logins[i])
		if err == nil {
			if known && !c.resumed {
				g.note(func(t *tally) { t.Forgotten++ })
			}
			known = true
			g.note(func(t *tally) { t.Connected++ })
			err = g.serve(m, c)
			g.note(func(t *tally) {
				t.Connected--
				t.Cuts[broker]++
			})
		}
		g.note(func(t *tally) { t.Problem = err.Error() })
		time.Sleep(generatorPause)
	}
}

func (g *generator) connect(broker string, login deviceLogin) (*conn, error) {
	g.dialing <- struct{}{}
	defer func() { <-g.dialing }()
	from := &net.Dialer{Timeout: timeout, KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: net.ParseIP(g.Source)}}
	nc, err := tls.DialWithDialer(from, "tcp", broker, g.tls)
	if err != nil {
		return nil, err
	}
	p := account{Username: "use-token-auth", Password: login.Token}.as(login.ClientID)
	p.KeepAlive = 3600 // longer than a run
	if g.Persistent {
		p.CleanStart, p.Properties.SessionExpiry = false, mqtt.Some[uint32](3600)
	}
	c, err := greet(nc, p, timeout)
	if err != nil {
		return nil, err
	}
	if err := c.subscribe("iot-2/cmd/+/fmt/+", 1); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.timeout = time.Hour
	return c, nil
}

// serve reads acknowledgements until the connection ends.
func (g *generator) serve(m *meter, c *conn) error {
	m.use(c)
	defer m.use(nil)
	for {
		ack, err := next[*mqtt.Ack](c)
		switch {
		case err != nil:
			_ = c.Close()
			return err
		case ack.Code >= 0x80:
			g.note(func(t *tally) { t.Refused++ })
			time.Sleep(5 * generatorPause)
			m.publish(m.answered(ack.PacketID).channel, 1)
		default:
			waited := time.Since(m.answered(ack.PacketID).sent)
			g.note(func(t *tally) {
				t.Acknowledged++
				t.LongestWait = max(t.LongestWait, waited)
			})
		}
	}
}

// use changes the connection. c may be nil.
func (m *meter) use(c *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conn = c
	m.write(m.waiting)
}

// answered forgets an event, and returns it.
func (m *meter) answered(id uint16) meterEvent {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.waiting, func(e meterEvent) bool { return e.id == id })
	event := m.waiting[i]
	m.waiting = slices.Delete(m.waiting, i, i+1)
	return event
}

func (m *meter) publish(channel string, count int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for range count {
		m.lastID = max(m.lastID+1, 1)
		m.waiting = append(m.waiting, meterEvent{m.lastID, channel, time.Now()})
	}
	m.write(m.waiting[len(m.waiting)-count:])
}

// write sends events, if there is a connection. mu is held.
func (m *meter) write(events []meterEvent) {
	if m.conn == nil || len(events) == 0 {
		return
	}
	var packets []byte
	for _, e := range events {
		p := mqtt.Publish{PacketID: e.id, QoS: 1, Topic: []byte("iot-2/evt/status/fmt/json"), Payload: fmt.Appendf(nil, "{%q:1}", e.channel)}
		packets = p.Append(packets, mqtt.V5)
	}
	_ = m.conn.SetWriteDeadline(time.Now().Add(timeout))
	_, _ = m.conn.Write(packets) // the reader notices
}

func (g *generator) report(r round) {
	began := time.Now()
	batch := max(r.Batch, 1)
	for i := range r.Events / batch {
		due := time.Duration(float64(i*batch) / r.Rate * float64(time.Second))
		time.Sleep(time.Until(began.Add(due)))
		g.meters[i%len(g.meters)].publish(r.Channel, batch)
	}
}
