package main

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

const stream = "changes"

// A natsNode has two advantages over KeepMQ: its routes are not encrypted, and nothing
// applies its changes to a second store.
type natsNode struct {
	server *server.Server
	js     nats.JetStreamContext
}

func openNATS(dir string, self int, addresses []string) (node, error) {
	s, err := server.NewServer(&server.Options{ServerName: fmt.Sprint("node", self), Host: "127.0.0.1", Port: server.RANDOM_PORT,
		JetStream: true, SyncAlways: true, StoreDir: nodeDir(dir, self), NoLog: true, NoSigs: true,
		Cluster: server.ClusterOpts{Name: "trio", Host: "127.0.0.1", Port: int(netip.MustParseAddrPort(addresses[self]).Port())},
		Routes:  server.RoutesFromStr("nats://" + strings.Join(addresses, ",nats://"))})
	if err != nil {
		return nil, err
	}
	s.Start()
	if !s.ReadyForConnections(10 * time.Second) {
		return nil, errNotReady
	}
	c, err := nats.Connect(s.ClientURL(), nats.InProcessServer(s))
	if err != nil {
		return nil, err
	}
	js, err := c.JetStream(nats.MaxWait(time.Second))
	return natsNode{s, js}, err
}

func (n natsNode) form() error {
	info, err := n.js.AddStream(&nats.StreamConfig{Name: stream, Replicas: 3})
	if err != nil {
		return err
	}
	if r := info.Cluster.Replicas; len(r) != 2 || !r[0].Current || !r[1].Current {
		return errNotReady
	}
	return n.put(nil)
}

func (n natsNode) put(change []byte) error {
	if !n.server.JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, stream) {
		return errNotReady
	}
	_, err := n.js.Publish(stream, change)
	return err
}

func (n natsNode) all() (map[string]bool, error) {
	info, err := n.js.StreamInfo(stream)
	if err != nil {
		return nil, err
	}
	have := map[string]bool{}
	for seq := range info.State.LastSeq {
		if m, err := n.js.GetMsg(stream, seq+1); err == nil {
			have[string(m.Data)] = true
		} else if !errors.Is(err, nats.ErrMsgNotFound) {
			return nil, err
		}
	}
	return have, nil
}
