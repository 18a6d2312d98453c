package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

type etcdNode struct {
	cluster *cluster.Cluster
	writer  atomic.Pointer[replica.KVWriter]
}

func openEtcd(dir string, self int, addresses []string) (_ node, err error) {
	for tries := 0; !cluster.Exists(nodeDir(dir, self)); tries++ {
		if err := enter(dir, self, cluster.Newcomer{Address: addresses[self]}); err != nil && tries > 200 {
			return nil, err
		}
		time.Sleep(50 * time.Millisecond)
	}
	n := new(etcdNode)
	n.cluster, err = cluster.Open(cluster.Config{Dir: nodeDir(dir, self), Log: slog.New(slog.DiscardHandler), Lead: n.lead,
		StoreOptions: func(cluster.Kind) *pebble.Options { return embedded.StoreOptions(8 << 20) },
		Secret:       func() ([]byte, error) { return []byte("none"), nil },
		Clients:      func() map[int]int { return map[int]int{1: 1} }}) // a group in use stays where it is
	if err != nil {
		return nil, err
	}
	ln, err := tls.Listen("tcp", addresses[self], n.cluster.TLS())
	if err == nil {
		go func() { log.Fatal(n.cluster.Run(context.Background(), ln)) }()
	}
	return n, err
}

func enter(dir string, self int, who cluster.Newcomer) error {
	if self == 0 {
		return cluster.Found(nodeDir(dir, 0), who, 1, func(cluster.Kind, int, string) error { return nil })
	}
	ctx := context.Background()
	first, err := cluster.Connect(ctx, nodeDir(dir, 0))
	if err != nil {
		return err
	}
	defer first.Close()
	address, code, err := first.Invite(ctx)
	if err != nil {
		return err
	}
	return cluster.Join(ctx, nodeDir(dir, self), address, code, who, func([]byte) error { return nil })
}

func (n *etcdNode) lead(ctx context.Context, l *cluster.Leader) error {
	l.Audit = func(context.Context, uint64, string, string) error { return nil }
	defer l.Offer(map[string]cluster.Handler{})()
	if l.Kind == cluster.KindMessages {
		n.writer.Store(new(replica.WriteKV(l.Leader)))
		defer n.writer.Store(nil)
	}
	<-ctx.Done()
	return nil
}

func (n *etcdNode) form() error {
	if n.writer.Load() == nil || len(n.cluster.Status().Problems) > 0 {
		return errNotReady
	}
	return nil
}

func (n *etcdNode) put(change []byte) error {
	w := n.writer.Load()
	if w == nil {
		return errNotReady
	}
	b := w.DB().NewBatch()
	return errors.Join(b.Set(fmt.Append(nil, time.Now().UnixNano()), change, nil), w.Commit(b), b.Close())
}

func (n *etcdNode) all() (map[string]bool, error) {
	w, have := n.writer.Load(), map[string]bool{}
	if w == nil {
		return nil, errNotReady
	}
	it, err := w.DB().NewIter(nil)
	if err != nil {
		return nil, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		have[string(it.Value())] = true
	}
	return have, it.Close()
}
