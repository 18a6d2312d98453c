package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/keepmq/keepmq/internal/base/require"
	core "github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// maxFrozenPause is how long a frozen broker may hold up the clients of others.
const maxFrozenPause = 2300 * time.Millisecond

// Whatever happens to a broker or a leader, the clients of the other brokers stay connected and miss nothing.
func TestBrokerFailuresStayLocal(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{config: "mqtt: {will_grace: 1h}", storing: *storingCount, admitBrokers: true})
	s.addBrokers(max(*brokerCount, 2))
	s.startLoad()
	h, b := s.populate(), s.brokers[0]
	v := s.victimsOn(b)
	pause := h.disturb("a broker frozen", b, b.freeze)
	if *brokerCount > 0 { // otherwise other tests share the CPUs
		s.within(maxFrozenPause, time.Now().Add(-pause), "a broker frozen: acknowledged")
	}
	v.revoke(s.nodes[0])
	v.checkLockedOut(func() { b.signal(syscall.SIGCONT) })
	h.resettle(b)

	h.disturb("a broker killed", b, b.loseVolume)
	b.start()
	h.resettle(b)
	for group := range 2 {
		n := s.leader(group)
		h.disturb(fmt.Sprint("the leader of group ", group, " killed"), n, n.kill)
		n.start()
		h.resettle(n)
	}
	s.finish()
}

func TestBrokers(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{admitBrokers: true})
	stranger := s.newBroker(sharedSecret)
	stranger.start()
	s.addBrokers(1)
	seeded, invited := s.brokers[0], s.inviteBroker()
	s.awaitBrokers(2)
	stranger.waits("secret")
	stranger.stop()

	s.nodes[0].keepmq("key", "rotate")
	for _, b := range s.brokers {
		b.checkBrokerServes()
		b.checkBrokerIsConfined()
	}
	v := s.victimsOn(s.brokers...)
	v.checkDisconnected(v.revoke(s.nodes[0]))

	// Scaling down to none and up again has left the stateless nodes of EMQX unable to start (emqx/emqx#11071).
	seeded.checkDrain()
	invited.stop()
	invited.checkKeyIsRefused()
	s.awaitBrokers(1)
	s.nodes[0].keepmq("client", "list", "--org", s.users[0].org)
	seeded.start()
	invited.start()
	s.served(s.brokers...)

	// Without its cluster, a broker is alive and gets no clients (emqx/emqx-operator#941).
	for _, n := range s.besides(nil) {
		n.kill()
	}
	invited.start()
	invited.answers("/healthz", http.StatusOK)
	invited.answers("/readyz", http.StatusServiceUnavailable)
	out, _ := seeded.run(append([]string{"serve", "--check", "--data", s.nodes[0].data}, seeded.brokerArgs...)...)
	require.OK(t, matches("has a server's keys or data", out))
}

// A broker that was silent for so long that the cluster has forgotten it joins again.
func TestForgottenBroker(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{admitBrokers: true})
	s.addBrokers(1)
	b := s.brokers[0]
	b.client(s.users[0].as("left behind"))
	b.freeze()
	time.Sleep(time.Minute) // the promised time itself
	s.awaitBrokers(0)
	b.signal(syscall.SIGCONT)
	s.awaitBrokers(1)
	s.served(b)
}

func (s *site) awaitBrokers(count int) {
	s.t.Helper()
	require.EventuallyOK(s.t, timeout, fmt.Sprint(count, " brokers are listed"), func() error {
		out, _ := s.nodes[0].run("cluster", "status", "--json", "--data", s.nodes[0].data)
		var c health.Cluster
		err := json.NewDecoder(strings.NewReader(out)).Decode(&c)
		return errors.Join(err, expect(len(c.Brokers) == count, "%+v", c.Brokers))
	})
}

func (n *node) answers(path string, want int) {
	n.t.Helper()
	require.EventuallyOK(n.t, timeout, fmt.Sprint(n, " answers ", path), func() error {
		got, err := n.probeStatus(path)
		return errors.Join(err, expect(got == want, "status %d, want %d", got, want))
	})
}

// checkBrokerServes has a device use WebSocket and get a command, and a user read a retained message.
func (n *node) checkBrokerServes() {
	t, api, org, id := n.t, n.nodes[0], n.initial.Org, n.name()
	n.answers("/readyz", http.StatusOK)
	n.doctorSays("all 3 nodes")
	var made struct{ Token string }
	api.call("POST", "/orgs/"+org+"/devices", object{"type": "sensor", "id": id}, &made)
	how := &websocket.DialOptions{HTTPClient: web(n.tls), Subprotocols: []string{"mqtt"}}
	ws, _, err := websocket.Dial(t.Context(), "wss://"+n.mqtt+"/mqtt", how)
	require.OK(t, err)
	defer func() { _ = ws.CloseNow() }()
	login := account{Username: "use-token-auth", Password: made.Token}.as("d:" + org + ":sensor:" + id)
	device, err := greet(websocket.NetConn(t.Context(), ws, websocket.MessageBinary), login, timeout)
	require.OK(t, err)
	require.OK(t, device.subscribe("iot-2/cmd/+/fmt/+", 0))
	api.call("POST", "/orgs/"+org+"/commands", object{"devices": []string{"sensor:" + id}, "name": "reboot", "payload": "now"}, nil)
	require.OK(t, device.receives("now"))
	require.OK(t, matches(id, api.keepmq("client", "list", "--org", org)))
	require.OK(t, matches("iot-2/.*cmd", api.keepmq("client", "show", login.ClientID, "--org", org)))
	require.OK(t, matches("Disconnected", api.keepmq("client", "disconnect", login.ClientID, "--org", org)))

	c := n.client(n.users[0].as(id))
	require.OK(t, c.publish(id, "kept", true))
	value, err := c.retained(id)
	require.OK(t, errors.Join(err, matches("^kept$", value)))
}

// checkBrokerIsConfined checks what a broker's folder holds, and which commands it refuses.
func (n *node) checkBrokerIsConfined() {
	t := n.t
	require.OK(t, matches("421.*this is a broker", n.do(n.token, "GET", "/orgs", nil, nil)))
	for _, command := range [][]string{
		{"welcome"}, {"cluster", "invite"}, {"cluster", "invite", "--role", "broker"}, {"cluster", "remove", "1"}, {"cluster", "balance"},
	} {
		out, err := n.run(append(command, "--data", n.data)...)
		require.OK(t, errors.Join(expect(err != nil, "a broker may run %v", command), matches("broker", out)))
	}
	var files []string
	require.OK(t, fs.WalkDir(os.DirFS(n.data), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	}))
	require.OK(t, matches(`^\[cluster/broker cluster/listening cluster/node.key cluster/roster.json format lock reserve\]$`, files))
}

// checkDrain stops a broker, which must send its clients away one after the other.
func (n *node) checkDrain() {
	const clients = 50
	var ended sync.WaitGroup
	times, failures := make([]time.Time, clients), make([]error, clients)
	for i := range clients {
		c := n.client(n.users[0].as(n.name()))
		ended.Go(func() {
			_, err := next[*mqtt.Connack](c) // none comes
			times[i], failures[i] = time.Now(), errors.Join(matches("DISCONNECT 0x8b", err), c.Conn.(*tls.Conn).NetConn().Close())
		})
	}
	n.stop()
	ended.Wait()
	require.OK(n.t, errors.Join(failures...))
	spread := slices.MaxFunc(times, time.Time.Compare).Sub(slices.MinFunc(times, time.Time.Compare))
	require.OK(n.t, expect(spread > 150*time.Millisecond, "all clients were disconnected within %v", spread))
}

// checkKeyIsRefused dials the services of storing nodes with the folder of a broker that has stopped.
func (n *node) checkKeyIsRefused() {
	t := n.t
	n.pid.Store(int64(os.Getpid())) // for the proxy
	c, err := core.Open(core.Config{Dir: filepath.Join(n.data, "cluster"), Log: slog.New(slog.DiscardHandler), Clients: func() map[int]int { return nil }})
	require.OK(t, err)
	ln, err := tls.Listen("tcp", "127.0.0.1:0", c.TLS())
	require.OK(t, err)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	running.Go(func() { _ = c.Run(ctx, ln) })
	for group, services := range [][]string{{"front", "https", "welcome", "admin", "raft", "snapshot"}, {"sessions", "engine", "clients"}} {
		for _, service := range services {
			require.EventuallyOK(t, timeout, service+" is refused", func() error {
				briefly, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
				defer cancel()
				_, err := c.Dial(briefly, group, service)
				require.OK(t, expect(err != nil, "a broker reaches the service %s", service))
				return matches("a broker may not do this", err)
			})
		}
	}
	nc, err := c.Dial(ctx, core.Control, "broker-front")
	require.OK(t, err)
	var mux rpc.Mux
	rpc.Method[any, struct{}]("front.configure").Handle(&mux, func(context.Context, any) (struct{}, error) { return struct{}{}, nil })
	link := rpc.Open(nc, &mux)
	_, err = rpc.Method[string, any]("keys.get").Call(ctx, link, n.initial.Org)
	require.OK(t, errors.Join(expect(errors.Is(err, rpc.ErrUnknownMethod), "asking for the key of messages: %v", err), link.Close()))
}
