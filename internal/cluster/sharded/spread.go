// Package sharded joins several engines into one. Every partition of an organisation belongs to one
// group, and each group's engine is either in this process or reached through package
// remoteengine.
//
// It does not decide where an engine runs, and does not move sessions: they are lost
// when their engine or its link closes, and their holders claim them again. Package sessionlink
// does that for clients.
package sharded

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/remoteengine"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// GroupOf returns the group of a partition, from 0 to groups-1. Stored data depends
// on the result, so it must never change.
func GroupOf(id engine.PartitionID, groups int) int {
	org, partition := id.Split()
	sum := sha256.Sum256([]byte(org))
	first := int(binary.BigEndian.Uint64(sum[:]) % uint64(groups))
	return (first + partition) % groups
}

// An Engine routes each call to the engine of its organisation.
type Engine struct {
	dial   func(ctx context.Context, group int) (net.Conn, error)
	routes []atomic.Pointer[route]

	mu     sync.Mutex // serialises changes of routes; guards closed
	closed bool

	counting sync.Mutex // guards synced, here and in the routes
	synced   engine.Tally
}

var _ engine.Store = (*Engine)(nil)

// A route leads to the engine of one group.
type route struct {
	engine.Store
	client *remoteengine.Engine // the same engine; nil if it is local
	synced engine.Tally         // as last seen
}

// New returns an Engine whose groups are all remote. dial connects to remoteengine.Serve
// wherever a group's engine runs now.
func New(groups int, dial func(ctx context.Context, group int) (net.Conn, error)) *Engine {
	e := &Engine{dial: dial, routes: make([]atomic.Pointer[route], groups)}
	for group := range groups {
		e.Set(group, nil)
	}
	return e
}

// Set makes local the engine of a group or, with nil, makes the group remote. The caller
// remains responsible for closing local.
func (e *Engine) Set(group int, local engine.Store) {
	e.mu.Lock()
	defer e.mu.Unlock()
	old, next := e.routes[group].Load(), &route{Store: local}
	wasRemote := old != nil && old.client != nil
	if local == nil {
		if wasRemote {
			return
		}
		next.client = remoteengine.New(func(ctx context.Context) (net.Conn, error) { return e.dial(ctx, group) })
		next.Store = next.client
	}
	if e.closed {
		next.close()
	}
	e.routes[group].Store(next)
	if wasRemote {
		old.close()
	}
}

func (r *route) close() {
	if r.client != nil {
		_ = r.client.Close() // never fails
	}
}

// Local reports whether the engine of id is in this process.
func (e *Engine) Local(id engine.PartitionID) bool {
	return e.routes[e.groupOf(id)].Load().client == nil
}

// Close ends the links to remote engines.
func (e *Engine) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	for group := range e.routes {
		e.routes[group].Load().close()
	}
	return nil
}

func (e *Engine) groupOf(id engine.PartitionID) int { return GroupOf(id, len(e.routes)) }

// reach returns the engine of a group, which may become local while we are dialling.
func (e *Engine) reach(ctx context.Context, group int) (engine.Store, error) {
	for {
		r := e.routes[group].Load()
		if r.client == nil {
			return r.Store, nil
		}
		err := r.client.Connect(ctx)
		if e.routes[group].Load() == r {
			return r.Store, err
		}
	}
}
