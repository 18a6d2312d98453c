package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/sources"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// A plantRig is an agent without its uplink, and a Mosquitto behind a proxy. The test plays the server.
type plantRig struct {
	*testing.T
	dir      string
	broker   string // Mosquitto's own address
	address  string // of the proxy, as a source names it
	daemon   *exec.Cmd
	diskFull atomic.Bool // for the spool
	mute     atomic.Bool // the proxy drops what the agent sends
	// refuse may answer a CONNECT in the broker's place.
	refuse atomic.Pointer[func(*mqtt.Connect) bool]

	station  *station
	stop     func()
	versions int64
}

// newPlantRig starts the broker with some lines for its configuration, and the agent.
func newPlantRig(t *testing.T, settings string) *plantRig {
	t.Parallel()
	r := &plantRig{T: t, dir: t.TempDir()}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	r.broker = free.Addr().String()
	require.OK(t, free.Close())
	_, port, _ := net.SplitHostPort(r.broker)
	settings += "\nuser root\nallow_anonymous true\nlog_type subscribe\nlog_type unsubscribe\nlog_type notice\nlog_type information\n" +
		"persistence true\npersistence_location " + r.dir + "/\nlistener " + port + " 127.0.0.1\n"
	require.OK(t, os.WriteFile(filepath.Join(r.dir, "mosquitto.conf"), []byte(settings), 0o600))
	r.startBroker()
	t.Cleanup(r.stopBroker)
	r.address = "mqtt://" + r.listen(r.proxy)
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func (r *plantRig) await(what string, done func() bool) {
	r.Helper()
	if !require.Poll(time.Minute, done) {
		r.Fatalf("no %s; the state is %+v", what, r.state())
	}
}

func (r *plantRig) startBroker() {
	log, err := os.OpenFile(filepath.Join(r.dir, "mosquitto.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.OK(r, err)
	defer log.Close()
	starts := r.logged(" running")
	r.daemon = exec.Command(testtool.Path(r, "mosquitto"), "-c", filepath.Join(r.dir, "mosquitto.conf"))
	r.daemon.Stderr = log
	require.OK(r, r.daemon.Start())
	r.await("broker", func() bool { return r.logged(" running") > starts })
}

func (r *plantRig) stopBroker() {
	_ = r.daemon.Process.Signal(syscall.SIGTERM) // it may have stopped already
	_ = r.daemon.Wait()
}

// logged counts a text in the broker's log, which has " 1 FILTER" for each subscription.
func (r *plantRig) logged(text string) int {
	log, err := os.ReadFile(filepath.Join(r.dir, "mosquitto.log"))
	require.OK(r, err)
	return strings.Count(string(log), text)
}

// listen serves connections on the loopback address until the test ends.
func (r *plantRig) listen(serve func(net.Conn)) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(r, err)
	var serving sync.WaitGroup
	r.Cleanup(func() {
		ln.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			serving.Go(func() {
				defer c.Close()
				defer context.AfterFunc(r.Context(), func() { c.Close() })()
				serve(c)
			})
		}
	})
	return ln.Addr().String()
}

func (r *plantRig) proxy(agent net.Conn) {
	packets := mqtt.NewReader(agent, 1<<20)
	first, err := packets.Packet(mqtt.V311)
	if err != nil {
		return
	}
	if refuse := r.refuse.Load(); refuse != nil && (*refuse)(first.(*mqtt.Connect)) {
		_, _ = agent.Write([]byte{0x20, 2, 0, byte(mqtt.ReturnIdentifierRejected)}) // the agent's side tells
		return
	}
	broker, err := net.Dial("tcp", r.broker)
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	copying.Go(func() {
		defer agent.Close()
		_, _ = io.Copy(agent, broker) // until either side closes
	})
	for p := first; err == nil; p, err = packets.Packet(mqtt.V311) {
		if !r.mute.Load() {
			_, _ = broker.Write(p.Append(nil, mqtt.V311)) // the copy notices
		}
	}
	_ = broker.(*net.TCPConn).CloseWrite() // likewise
}

// A fillingDisk refuses to write files while it is full.
type fillingDisk struct {
	disk
	full *atomic.Bool
}

type fillingFile struct {
	file
	full *atomic.Bool
}

func (d fillingDisk) Open(name string, flag int) (file, error) {
	f, err := d.disk.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return fillingFile{f, d.full}, nil
}

func (f fillingFile) WriteAt(b []byte, at int64) (int, error) {
	if f.full.Load() {
		return 0, syscall.ENOSPC
	}
	return f.file.WriteAt(b, at)
}

// start starts the agent with the default batch.
func (r *plantRig) start() {
	home, store := testFolder(r.T, filepath.Join(r.dir, "agent")), testFolder(r.T, filepath.Join(r.dir, "agent", "spool"))
	spool, _, err := openSpool(fillingDisk{store, &r.diskFull}, DefaultSpool, quiet())
	require.OK(r, err)
	require.OK(r, spool.useKeys(spoolKeys{keys: [][]byte{[]byte("a key for the tests")}}))
	d := &device{home: home, clock: processClock(), defaultBatch: maxBuffered, identity: Identity{Org: "o", Type: "t", ID: "i"}}
	d.current.Store(&tls.Certificate{Leaf: &x509.Certificate{}})
	ctx, cancel := context.WithCancel(context.Background())
	s, err := d.openStation(ctx, Config{Dir: home.root.Name(), Sources: []sources.Source{}}, spool, quiet())
	require.OK(r, err)
	s.noteUplink(nil)
	var running sync.WaitGroup
	running.Go(s.collector.run)
	running.Go(func() {
		s.supervisor.run(ctx)
		s.collector.close()
	})
	r.station = s
	r.stop = func() {
		cancel()
		running.Wait()
		spool.close()
	}
}

// startSubscribed starts the agent, and waits until it has subscribed to a filter again.
func (r *plantRig) startSubscribed(filter string) {
	r.Helper()
	before := r.logged(" 1 " + filter + "\n")
	r.start()
	r.await("subscription", func() bool { return r.logged(" 1 "+filter+"\n") > before })
}

func (r *plantRig) state() link.State {
	if r.station == nil {
		return link.State{}
	}
	return r.station.state()
}

// source returns an MQTT source of a configuration.
func (r *plantRig) source(name, keys string, points ...string) string {
	return fmt.Sprintf("{name: %s, address: '%s', %s points: [%s]}", name, r.address, keys, strings.Join(points, ", "))
}

// try puts a configuration on trial.
func (r *plantRig) try(trial string, sources ...string) link.Version {
	r.versions++
	v := link.Version{ID: fmt.Sprint(r.versions), Number: r.versions, Text: "trial: " + trial + "\nsources: [" + strings.Join(sources, ", ") + "]"}
	r.station.supervisor.orders <- link.Request{Op: link.OpConfigure, Version: v}
	return v
}

// configure applies a configuration.
func (r *plantRig) configure(sources ...string) {
	r.Helper()
	v := r.try("1m", sources...)
	r.await("passed trial", func() bool { return r.state().Trying.ID == v.ID && r.state().Passed })
	r.station.supervisor.orders <- link.Request{Op: link.OpConfirm, Version: v}
	r.await("applied version", func() bool { return r.state().Running.ID == v.ID })
}

// rollBack tries a configuration, and does not confirm it.
func (r *plantRig) rollBack(sources ...string) {
	r.Helper()
	v := r.try("1s", sources...)
	r.await("rollback", func() bool { return r.state().Failed.ID == v.ID })
}

func (r *plantRig) dial(id string, clean bool) *client.Client {
	r.Helper()
	c, err := client.Dial(r.Context(), client.Config{Address: r.broker, Plaintext: true, Version: mqtt.V311, ClientID: id, CleanStart: clean})
	require.OK(r, err)
	return c
}

// publish returns once the broker has the messages.
func (r *plantRig) publish(messages ...client.Message) {
	r.Helper()
	c := r.dial("", true)
	defer c.Abort()
	for _, m := range messages {
		require.OK(r, c.Publish(r.Context(), m))
	}
	require.OK(r, c.Ping(r.Context()))
}

// numbered returns messages with QoS 1 and the numbers from first up to end.
func numbered(topic string, first, end int) (messages []client.Message) {
	for n := first; n < end; n++ {
		messages = append(messages, client.Message{Topic: topic, QoS: 1, Payload: fmt.Append(nil, n)})
	}
	return messages
}

// stream publishes numbers from 0, about 200 a second, until finish is called. That returns how many.
func (r *plantRig) stream(topic string, qos byte) (finish func() int) {
	c := r.dial("", true)
	ctx, cancel := context.WithCancel(r.Context())
	var publishing sync.WaitGroup
	sent := 0
	publishing.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
			if c.Publish(r.Context(), client.Message{Topic: topic, QoS: qos, Payload: fmt.Append(nil, sent)}) != nil {
				return
			}
			sent++
		}
	})
	finish = sync.OnceValue(func() int {
		cancel()
		publishing.Wait()
		_ = c.Close(context.Background()) // the count tells
		return sent
	})
	r.Cleanup(func() { finish() })
	return finish
}

// spooled returns the values of a channel in the spool.
func (r *plantRig) spooled(channel string) (values []int) {
	source, point, _ := strings.Cut(channel, ".")
	require.OK(r, r.station.spool.each(1, math.MaxUint64, func(x record) {
		var fields map[string]any
		require.OK(r, json.Unmarshal(x.payload, &fields))
		if v, ok := fields[point].(float64); ok && x.source == source {
			values = append(values, int(v))
		}
	}))
	return values
}

// expect waits for the last of some values, and checks that the channel has just these.
func (r *plantRig) expect(channel string, want ...int) {
	r.Helper()
	var got []int
	r.await(fmt.Sprint("value ", want[len(want)-1], " of ", channel), func() bool {
		got = r.spooled(channel)
		return slices.Contains(got, want[len(want)-1])
	})
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) || got[i] != want[i] {
			r.Fatalf("%s has %d values, want %d; from position %d it has %v", channel, len(got), len(want), i, got[i:min(len(got), i+10)])
		}
	}
}

func upTo(end int) (all []int) {
	for n := range end {
		all = append(all, n)
	}
	return all
}

// expectGaps checks that the gaps have these texts in their reasons.
func (r *plantRig) expectGaps(texts ...string) []link.EdgeGap {
	r.Helper()
	r.await("gap", func() bool { return len(r.state().Gaps) >= len(texts) })
	gaps := r.state().Gaps
	if !slices.EqualFunc(gaps, texts, func(g link.EdgeGap, text string) bool { return strings.Contains(g.Reason, text) }) {
		r.Fatalf("the gaps are %+v, want %q", gaps, texts)
	}
	return gaps
}

func (r *plantRig) hasProblem(text string) bool {
	return slices.ContainsFunc(r.state().Problems, func(p link.EdgeProblem) bool { return strings.Contains(p.Problem, text) })
}
