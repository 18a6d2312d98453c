package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/base/require"
)

// generatorSize is the most devices in one generator.
const generatorSize = 12_500

// A fleet is devices of the first organisation, each with its own token and TLS connection.
type fleet struct {
	*site
	persistent bool
	next       string // as in fleetPart
	size       int
	sent       int // events that the devices were told to send
	generators []generatorProcess
}

type generatorProcess struct {
	size int
	in   *json.Encoder
	out  *json.Decoder
	stop func()
}

func (s *site) registerFleet(size int) (logins []deviceLogin) {
	for len(logins) < size {
		var devices []object
		for range min(size-len(logins), 250) {
			devices = append(devices, object{"type": "sensor", "id": s.name()})
		}
		var made struct {
			Items []struct{ ID, Token, Problem string }
		}
		s.nodes[0].call("POST", "/orgs/"+s.initial.Org+"/device-imports", object{"devices": devices, "no_scram": true}, &made)
		require.OK(s.t, expect(len(made.Items) == len(devices), "%d devices were imported", len(made.Items)))
		for _, d := range made.Items {
			require.OK(s.t, expect(d.Token != "", "%s: %s", d.ID, d.Problem))
			logins = append(logins, deviceLogin{"d:" + s.initial.Org + ":sensor:" + d.ID, d.Token})
		}
	}
	return logins
}

// connectFleet returns when all devices are connected.
func (s *site) connectFleet(logins []deviceLogin, brokers ...*node) *fleet {
	f := s.newFleet(*fleetPartitions > 1)
	f.add(logins, brokers...)
	return f
}

func (s *site) newFleet(persistent bool) *fleet {
	f := &fleet{site: s, persistent: persistent}
	s.t.Cleanup(f.disconnect)
	return f
}

// add returns when more devices are connected.
func (f *fleet) add(logins []deviceLogin, brokers ...*node) {
	f.size += len(logins)
	part := fleetPart{CAFile: f.initial.CAFile, Persistent: f.persistent, Next: f.next}
	for _, b := range brokers {
		part.Brokers = append(part.Brokers, b.mqtt)
	}
	for some := range slices.Chunk(logins, generatorSize) {
		part.Logins, part.Source = some, fmt.Sprint("127.0.1.", 1+len(f.generators))
		f.generators = append(f.generators, f.startGenerator(part))
	}
	f.await("all are connected", func(t tally) bool { return t.Connected == f.size })
}

func (s *site) startGenerator(part fleetPart) generatorProcess {
	program, err := os.Executable()
	require.OK(s.t, err)
	cmd := exec.Command(program)
	cmd.Env, cmd.Stderr = append(os.Environ(), generatorVariable+"=1", "GOMAXPROCS=1"), os.Stderr
	in, err := cmd.StdinPipe()
	require.OK(s.t, err)
	out, err := cmd.StdoutPipe()
	require.OK(s.t, err)
	require.OK(s.t, cmd.Start())
	g := generatorProcess{size: len(part.Logins), in: json.NewEncoder(in), out: json.NewDecoder(out)}
	g.stop = func() { require.OK(s.t, errors.Join(in.Close(), cmd.Wait())) }
	require.OK(s.t, g.in.Encode(part))
	return g
}

func (f *fleet) disconnect() {
	for _, g := range f.generators {
		g.stop()
	}
	f.generators = nil
}

// start starts a round in all generators, and adds up their tallies.
func (f *fleet) start(r round) tally {
	sum := tally{Cuts: map[string]int{}}
	for _, g := range f.generators {
		part := r
		part.Rate = r.Rate * float64(g.size) / float64(f.size)
		part.Events = r.Times*g.size + r.Events*g.size/f.size
		f.sent += part.Events
		require.OK(f.t, g.in.Encode(part))
		var t tally
		require.OK(f.t, g.out.Decode(&t))
		sum.Connected += t.Connected
		sum.Acknowledged += t.Acknowledged
		sum.Forgotten += t.Forgotten
		sum.Refused += t.Refused
		sum.LongestWait = max(sum.LongestWait, t.LongestWait)
		sum.Problem = cmp.Or(t.Problem, sum.Problem)
		for broker, count := range t.Cuts {
			sum.Cuts[broker] += count
		}
	}
	return sum
}

// poll calls try at a fixed interval until it succeeds. A larger fleet gets a longer timeout.
func (f *fleet) poll(what string, every time.Duration, try func() error) {
	f.t.Helper()
	deadline := time.Now().Add(2*timeout + time.Duration(f.size)*10*time.Millisecond)
	for err := try(); err != nil; err = try() {
		require.OK(f.t, expect(time.Now().Before(deadline), "waiting until %s: %v", what, err))
		time.Sleep(every)
	}
}

func (f *fleet) await(what string, done func(tally) bool) (t tally) {
	f.t.Helper()
	f.poll(what, 50*time.Millisecond, func() error {
		t = f.start(round{})
		return expect(done(t), "%+v", t)
	})
	return t
}

func (f *fleet) awaitAcknowledged() tally {
	f.t.Helper()
	return f.await("all events are acknowledged", func(t tally) bool { return t.Acknowledged == f.sent })
}

// awaitRecorded waits until history has a reading of every device in a channel.
func (f *fleet) awaitRecorded(through *node, channel string) {
	f.t.Helper()
	path := "/orgs/" + f.initial.Org + "/prometheus/api/v1/query?query=" + url.QueryEscape("sum(last_over_time("+channel+"[1h]))")
	f.poll("history has all of "+channel, max(100*time.Millisecond, time.Duration(f.size)*50*time.Microsecond), func() error {
		var answer struct {
			Data struct {
				Result []struct{ Value [2]json.Number }
			}
		}
		if err := through.do(f.token, "GET", path, nil, &answer); err != nil {
			return err
		}
		return matches(fmt.Sprintf(` %d\]`, f.size), answer)
	})
}

// processorTime returns the user and system time of the process.
func (n *node) processorTime() time.Duration {
	clock := ^int32(n.pid.Load())<<3 | 2 // as clock_getcpuclockid(3) makes it
	var used unix.Timespec
	require.OK(n.t, unix.ClockGettime(clock, &used))
	return time.Duration(used.Nano())
}

// transferredBytes returns what the process has read and written, on sockets and files.
func (n *node) transferredBytes() int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.pid.Load()))
	require.OK(n.t, err)
	var read, written int64
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	require.OK(n.t, err)
	return read + written
}

func residentBytes(nodes []*node) (sum int) {
	for _, n := range nodes {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.pid.Load()))
		require.OK(n.t, err)
		var size, resident int
		_, err = fmt.Sscan(string(text), &size, &resident)
		require.OK(n.t, err)
		sum += resident * os.Getpagesize()
	}
	return sum
}
