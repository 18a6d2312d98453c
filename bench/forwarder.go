package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// forwarderArg is the argument with which this program starts itself as the forwarder.
const forwarderArg = "forwarder"

// forwardEvery is how long the forwarder gathers events for one request.
const forwardEvery = 100 * time.Millisecond

// stackSite calls use with the usual alternative to KeepMQ: Mosquitto, VictoriaMetrics, and a
// forwarder between them. Each acknowledges before it has written anything.
func (b *bench) stackSite(ctx context.Context, devices int, use func(*site) error) error {
	peer, err := newMosquitto()
	if err != nil {
		return err
	}
	return b.fresh(ctx, peer, "", func(broker *Broker) error {
		return withVictoria(ctx, func(v victoria) error {
			forwarding, err := startForwarder(ctx, broker, v)
			if err != nil {
				return err
			}
			defer forwarding.stop()
			clients, err := broker.open(ctx, devices, func(i int) (*client, error) { return broker.dial(ctx, i, fmt.Sprint("d", i), true) })
			if err != nil {
				return err
			}
			s := &site{name: stackName, processes: []*process{broker.proc, forwarding, v.proc}, count: v.countEvents, flush: v.flush}
			s.sensors = newSensors(ctx)
			defer s.sensors.close()
			for i, c := range clients {
				s.sensors.add(habit{}, s.sensors.linkMQTT(c), func(string) string { return fmt.Sprint("sensors/d", i) })
			}
			return use(s)
		})
	})
}

// startForwarder returns once the forwarder is subscribed.
func startForwarder(ctx context.Context, from *Broker, to victoria) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the bench itself: %w", err)
	}
	cmd := exec.Command(self, forwarderArg, from.Addr, from.rootFile, to.address)
	out, first := firstLine()
	cmd.Stdout = out
	p, err := launch(cmd)
	if err != nil {
		return nil, err
	}
	return p, p.await(ctx, func(ctx context.Context) error {
		_, err := first(ctx)
		return err
	})
}

// A forwarder turns flat JSON events into line protocol. It checks nothing and retries nothing.
type forwarder struct {
	publish mqtt.Publish
	fields  map[string]float64

	mu    sync.Mutex // guards lines
	lines []byte
}

// serveForwarder is the other process: it prints a line once it is subscribed, and forwards until
// it fails or is ended by a signal.
func serveForwarder(stdout io.Writer, brokerAddress, rootFile, victoriaAddress string) error {
	root, err := os.ReadFile(rootFile)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(root)
	broker := &Broker{Addr: brokerAddress, TLS: clientTLS(&tls.Config{RootCAs: pool})}
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	c, err := broker.dial(ctx, 0, "forwarder", true)
	if err != nil {
		return err
	}
	if err := c.subscribe("sensors/#", 0); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "subscribed")
	f := &forwarder{fields: map[string]float64{}}
	go func() { fail(c.read(f)) }()
	return f.forward(ctx, victoria{address: victoriaAddress})
}

// handle adds the line of an event.
func (f *forwarder) handle(_ *client, h mqtt.Header, body []byte) error {
	if h.Type != mqtt.PUBLISH {
		return errors.New("the forwarder got a packet that is no message")
	}
	if err := f.publish.Decode(h.Flags, body, version); err != nil {
		return err
	}
	clear(f.fields)
	if err := json.Unmarshal(f.publish.Payload, &f.fields); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines = append(f.lines, "m,device="...)
	f.lines = append(f.lines, strings.TrimPrefix(string(f.publish.Topic), "sensors/")...)
	separator := byte(' ')
	for name, value := range f.fields {
		f.lines = append(f.lines, separator)
		f.lines = append(f.lines, name...)
		f.lines = append(f.lines, '=')
		f.lines = strconv.AppendFloat(f.lines, value, 'f', -1, 64)
		separator = ','
	}
	f.lines = append(f.lines, ' ')
	f.lines = strconv.AppendInt(f.lines, time.Now().UnixMilli(), 10)
	f.lines = append(f.lines, '\n')
	return nil
}

// forward writes the lines in batches.
func (f *forwarder) forward(ctx context.Context, to victoria) error {
	var batch []byte
	for {
		if err := pause(ctx, forwardEvery); err != nil {
			return err
		}
		f.mu.Lock()
		batch, f.lines = f.lines, batch[:0]
		f.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		if err := to.write(ctx, batch); err != nil {
			return err
		}
	}
}
