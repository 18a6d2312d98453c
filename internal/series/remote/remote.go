// Package remote puts a series.Store into a process of its own. That process has the
// files and runs the queries; it borrows the keys of readings from its one client.
package remote

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/series"
	"github.com/keepmq/keepmq/internal/wire"
)

type none struct{}

// A request has the arguments of any call.
type request struct {
	Org      auth.OrgID
	Name     series.Name
	From, To int64
	Grid     series.Grid
	Limit    int
	Readings []series.Reading
	At       *uint64
	Quota    int64
	Keep     series.Retention
	Now      time.Time
	Handle   uint64 // of a snapshot or an import; the client chooses it
}

type record struct{ Key, Value []byte }

const (
	appendTo  wire.Method[request, []series.Outcome] = "series.add"
	usedBytes wire.Method[request, int64]            = "series.bytes"
	position  wire.Method[request, uint64]           = "series.position"
	names     wire.Method[request, []series.Name]    = "series.names"
	exists    wire.Method[request, bool]             = "series.exists"
	readings  wire.Stream[request, []series.Point]   = "series.readings"
	aggregate wire.Method[request, []series.Point]   = "series.periods"
	live      wire.Method[request, *series.Reading]  = "series.live"
	last      wire.Method[request, *series.Point]    = "series.last"
	remove    wire.Method[request, none]             = "series.delete"
	orgs      wire.Method[request, []auth.OrgID]     = "series.orgs"
	unflushed wire.Method[request, int64]            = "series.unflushed"
	flush     wire.Method[request, none]             = "series.flush"
	expire    wire.Method[request, none]             = "series.expire"
	drop      wire.Method[request, none]             = "series.drop"
	hold      wire.Method[request, none]             = "series.snapshot"
	release   wire.Method[request, none]             = "series.release"
	replace   wire.Method[request, none]             = "series.import"
	records   wire.Stream[request, record]           = "series.records" // of a snapshot or, from the client, of an import
)

var errClosed = errs.E(errs.Unavailable, "the link to the history role is closed")

func receive(ctx context.Context, conn *wire.Conn, q request) series.Records {
	return func(add func(key, value []byte) error) error {
		for r, err := range records.Call(ctx, conn, q) {
			if err == nil {
				err = add(r.Key, r.Value)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// A source is records that the other end may read until it is closed.
type source struct {
	mu   sync.Mutex                      // held while it is read
	read func(auth.OrgID) series.Records // nil: closed
	free func() error
}

// sources are those of one end, by handle.
type sources struct{ sync.Map }

func (all *sources) send(_ context.Context, q request, send func(record) error) error {
	found, ok := all.Load(q.Handle)
	if !ok {
		return errClosed
	}
	s := found.(*source)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.read == nil {
		return errClosed
	}
	return s.read(q.Org)(func(key, value []byte) error { return send(record{key, value}) })
}

// close waits for a reader to finish.
func (all *sources) close(handle any) error {
	found, ok := all.LoadAndDelete(handle)
	if !ok {
		return nil
	}
	s := found.(*source)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.read = nil; s.free == nil {
		return nil
	}
	return s.free()
}
