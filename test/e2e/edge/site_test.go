// Package edge tests the programs keepmq and keepmq-edge together, with machines that
// pymodbus, asyncua and Mosquitto play.
package edge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/server"
)

const timeout = 2 * time.Minute

var agentFlag = flag.String("edge.agent", "", "command that runs keepmq-edge (default: build it)")

func TestMain(m *testing.M) { server.Main(m) }

var agentProgram = sync.OnceValues(func() ([]string, error) {
	if *agentFlag != "" {
		return strings.Fields(*agentFlag), nil
	}
	file, _ := filepath.Abs("../../../bin/test/keepmq-edge")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", file, "../../../cmd/keepmq-edge").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	return []string{file}, nil
})

// A site is a server with the device pump-7, and an owner at the command line.
type site struct {
	*testing.T
	server    *server.Server
	api       *server.API
	home, org string // org is a path of the API
	web, mqtt *cable // between the agent and the server
	token     string
	args      []string // of the server
}

func newSite(t *testing.T) *site { return newSiteWith(t, "") }

// newSiteWith is newSite with lines for the server's configuration file.
func newSiteWith(t *testing.T, config string) *site {
	t.Parallel()
	var args []string
	files := &site{T: t, home: t.TempDir()}
	if os.Getenv("KEEPMQ_TEST_STORE") == "PostgreSQL" {
		db := pgtest.Empty(t)
		config += fmt.Sprintf("store: {driver: postgres, dsn_file: %s, owner_dsn_file: %s}",
			files.write("dsn", db.DSN.Reveal()), files.write("owner", db.OwnerDSN.Reveal()))
	}
	if config != "" {
		args = []string{"--config", files.write("keepmq.yaml", config)}
	}
	s := &site{args: args, T: t, home: t.TempDir(), server: server.Start(t, filepath.Join(t.TempDir(), "data"), args...)}
	s.api, s.org = s.server.SignIn(), "/orgs/"+s.server.Org
	s.web, s.mqtt = s.cable(fmt.Sprint("127.0.0.1:", s.server.HTTPSPort)), s.cable(fmt.Sprint("127.0.0.1:", s.server.MQTTPort))
	login := fmt.Sprintf(`{"version":1,"server":"https://localhost:%d","broker":"localhost:%d","token":%q}`, s.server.HTTPSPort, s.server.MQTTPort, s.api.Token())
	s.write("keepmq/login.json", login)
	var enrolment struct{ Token string }
	s.api.Call("POST", s.org+"/devices", map[string]string{"type": "sensor", "id": "pump-7"}, nil)
	s.api.Call("POST", s.org+"/devices/sensor/pump-7/enrolments", struct{}{}, &enrolment)
	s.token = enrolment.Token
	return s
}

func (s *site) write(name, text string) string {
	name = filepath.Join(s.home, name)
	require.OK(s, errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)))
	return name
}

// await waits until what get returns matches a pattern, and returns its last group.
func (s *site) await(pattern string, get func() string) string {
	s.Helper()
	want := regexp.MustCompile(pattern)
	var got string
	matches := require.Poll(timeout, func() bool {
		got = get()
		return want.MatchString(got)
	})
	if !matches {
		s.Fatalf("no %q in:\n%.5000s", pattern, got)
	}
	return want.FindStringSubmatch(got)[want.NumSubexp()]
}

// shows waits until the JSON at a path of the API matches each pattern.
func (s *site) shows(path string, patterns ...string) (group string) {
	s.Helper()
	for _, p := range patterns {
		group = s.await(p, func() string {
			var raw json.RawMessage
			err := s.api.Do("GET", path, nil, &raw)
			return fmt.Sprint(string(raw), err)
		})
	}
	return group
}

func (s *site) status(patterns ...string) {
	s.Helper()
	s.shows(s.org+"/edge/pump-7", patterns...)
}

func (s *site) audited(patterns ...string) {
	s.Helper()
	s.shows("/audit?limit=1000&org="+s.server.Org, patterns...)
}

// recorded waits for n readings of a channel in the history, and returns all.
func (s *site) recorded(channel string, n int) (values []float64) {
	s.Helper()
	var l struct{ Items []struct{ Value float64 } }
	s.await("^true", func() string {
		err := s.api.Do("GET", s.org+"/readings?device=pump-7&channel="+channel, nil, &l)
		return fmt.Sprint(len(l.Items) >= n, len(l.Items), err)
	})
	for _, x := range l.Items {
		values = append(values, x.Value)
	}
	return values
}

// A process is a program that ends with the test at the latest.
type process struct {
	*exec.Cmd
	site *site
	log  string
}

func (s *site) start(input string, args ...string) *process {
	s.Helper()
	f, err := os.CreateTemp(s.home, "output")
	require.OK(s, err)
	defer f.Close()
	ctx, cancel := context.WithTimeout(s.Context(), 5*timeout)
	p := &process{exec.CommandContext(ctx, args[0], args[1:]...), s, f.Name()}
	p.Dir, p.Stdin, p.Stdout, p.Stderr = s.home, strings.NewReader(input), f, f
	p.Env = []string{"XDG_CONFIG_HOME=" + s.home, "KEEPMQ_CA=" + s.server.CAFile, "KEEPMQ_ORG=" + s.server.Org}
	require.OK(s, p.Start())
	s.Cleanup(func() {
		cancel()
		_ = p.Wait()
		if s.Failed() {
			s.Logf("%v:\n%.3000s", args[1:], p.output())
		}
	})
	return p
}

func (p *process) output() string {
	b, _ := os.ReadFile(p.log)
	return string(b)
}

func (p *process) says(pattern string) string {
	p.site.Helper()
	return p.site.await(pattern, p.output)
}

// ends waits for the exit code, and checks the output.
func (p *process) ends(code int, patterns ...string) string {
	p.site.Helper()
	_ = p.Wait()
	for _, pattern := range append(patterns, "") {
		if p.ProcessState.ExitCode() != code || !regexp.MustCompile(pattern).MatchString(p.output()) {
			p.site.Fatalf("%v: %v, want %d and %q in:\n%s", p.Args[1:], p.ProcessState, code, pattern, p.output())
		}
	}
	return p.output()
}

func (p *process) kill() {
	_ = p.Process.Kill()
	_ = p.Wait()
}

func (s *site) keepmq(args ...string) *process {
	return s.start("", append([]string{server.Program(s)}, args...)...)
}

func (s *site) keepmqEdge(input string, args ...string) *process {
	program, err := agentProgram()
	require.OK(s, err)
	return s.start(input, slices.Concat(program, args)...)
}

// agent is defaultAgent with an interval so short that readings wait for no batch.
func (s *site) agent(flags ...string) *process {
	s.Helper()
	return s.defaultAgent(append([]string{"--interval", "2s"}, flags...)...)
}

// defaultAgent starts the agent, and waits for its link unless the cable is pulled.
func (s *site) defaultAgent(flags ...string) *process {
	s.Helper()
	s.status(`"online":false`)
	p := s.keepmqEdge(s.token, append(flags, "--token-stdin", "--server", "https://"+s.web.address, "--broker", s.mqtt.address)...)
	if !s.web.pulled.Load() {
		s.status(`"online":true`)
	}
	return p
}

func (s *site) configure(format string, a ...any) *process {
	return s.keepmq("edge", "configure", "pump-7", s.write("pump-7.yaml", fmt.Sprintf(format, a...)))
}

// key returns a client with a new API key.
func (s *site) key(org, role string) *client.Client {
	var app struct{ Key, Token string }
	s.api.Call("POST", org+"/apps", map[string]any{"name": role, "role": role}, &app)
	return &client.Client{Server: fmt.Sprint("https://localhost:", s.server.HTTPSPort), Key: app.Key, Token: app.Token,
		HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: s.server.TLS()}}}
}

// listen serves connections on the loopback address until the test ends.
func (s *site) listen(serve func(net.Conn)) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(s, err)
	s.Cleanup(func() { ln.Close() })
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() { defer c.Close(); serve(c) }()
		}
	}()
	return ln.Addr().String()
}

// A cable is a TCP proxy that can be pulled.
type cable struct {
	address string
	pulled  atomic.Bool
	conns   sync.Map
}

func (s *site) cable(to string) *cable {
	x := &cable{}
	x.address = s.listen(func(c net.Conn) {
		x.conns.Store(c, nil)
		if x.pulled.Load() {
			return
		}
		if far, err := net.Dial("tcp", to); err == nil {
			go func() { _, _ = io.Copy(far, c); far.Close() }()
			_, _ = io.Copy(c, far)
		}
	})
	return x
}

func (x *cable) plug() { x.pulled.Store(false) }

func (x *cable) pull() {
	x.pulled.Store(true)
	for c := range x.conns.Range {
		c.(net.Conn).Close()
	}
}

// certificate makes cert.pem and key.pem, for 127.0.0.1.
func (s *site) certificate() {
	s.start("", "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=plant",
		"-addext", "subjectAltName=IP:127.0.0.1,URI:urn:freeopcua:python:server", "-out", "cert.pem", "-keyout", "key.pem").ends(0)
}

// machines is the addresses that plant.py serves. All tests share them.
type machines struct{ TCP, RTU, Serial, SecondSerial, OPCUA string }

var simulator struct {
	sync.Once
	machines
	input io.Closer // it ends when this process does
}

func (s *site) machines() machines {
	python := testtool.Installed(s, "plant/bin/python")
	simulator.Do(func() {
		s.certificate()
		var complaints bytes.Buffer
		c := exec.Command(python, "plant.py", s.home+"/cert.pem", s.home+"/key.pem")
		c.Stderr = &complaints
		simulator.input, _ = c.StdinPipe()
		out, _ := c.StdoutPipe()
		require.OK(s, c.Start())
		if json.NewDecoder(out).Decode(&simulator.machines) != nil {
			s.Fatal(c.Wait(), &complaints)
		}
	})
	if simulator.TCP == "" {
		s.Fatal("the simulators did not start")
	}
	return simulator.machines
}
