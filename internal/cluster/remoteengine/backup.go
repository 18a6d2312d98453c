package remoteengine

import (
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A snapshot is the client's end of a snapshot. It lives no longer than its link.
type snapshot struct {
	link   *link
	handle uint64
}

// Snapshot implements engine.Store.
func (e *Engine) Snapshot() (engine.StoreSnapshot, func() bool, error) {
	l, err := e.connect(e.ctx)
	if err != nil {
		return nil, nil, err
	}
	r := request[none]{Handle: l.numbers.Add(1)}
	ctx, cancel := context.WithTimeout(e.ctx, askTimeout)
	defer cancel()
	if _, err := callSnapshot.Call(ctx, l.conn, r); err != nil {
		l.free(r.Handle)
		return nil, nil, translate(err)
	}
	return snapshot{l, r.Handle}, func() bool {
		inTime, err := callResume.Call(e.ctx, l.conn, r)
		return inTime && err == nil
	}, nil
}

func (s snapshot) Export(ctx context.Context, id engine.PartitionID) engine.Records {
	return recordsOf(callExport.Call(ctx, s.link.conn, request[none]{Partition: id, Handle: s.handle}))
}

func (s snapshot) Outline(ctx context.Context, id engine.PartitionID) engine.Records {
	return recordsOf(callOutline.Call(ctx, s.link.conn, request[none]{Partition: id, Handle: s.handle}))
}

func (s snapshot) Check(ctx context.Context, id engine.PartitionID) (queued, retained int64, err error) {
	got, err := callCheck.Call(ctx, s.link.conn, request[none]{Partition: id, Handle: s.handle})
	return got.Queued, got.Retained, translate(err)
}

func (s snapshot) Close() error {
	s.link.free(s.handle)
	return nil
}

func recordsOf(all iter.Seq2[record, error]) engine.Records {
	return func(add func(key, value []byte) error) error {
		for r, err := range all {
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

// An importer holds the functions of an Import for the server to call back.
type importer struct {
	records engine.Records
	before  func() error

	mu      sync.Mutex // held while one of them runs; guards the fields below
	over    bool
	refusal error // from before
}

var errImportOver = errors.New("the import has ended")

// Import implements engine.Store.
func (e *Engine) Import(ctx context.Context, id engine.PartitionID, records engine.Records, before func() error) error {
	l, err := e.connect(ctx)
	if err != nil {
		return err
	}
	handle, im := l.numbers.Add(1), &importer{records: records, before: before}
	l.imports.put(handle, im)
	defer l.imports.take(handle)
	_, err = callImport.Call(ctx, l.conn, request[none]{Partition: id, Handle: handle})
	im.mu.Lock()
	defer im.mu.Unlock()
	im.over = true
	if im.refusal != nil {
		return im.refusal
	}
	return translate(err)
}

// during runs fn unless the Import has returned, and keeps the Import from returning while fn runs.
func (l *link) during(handle uint64, fn func(*importer) error) error {
	im := l.imports.get(handle)
	if im == nil {
		return errImportOver
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.over {
		return errImportOver
	}
	return fn(im)
}

func (l *link) handleImports(m *rpc.Mux) {
	callBefore.Handle(m, func(_ context.Context, handle uint64) (none, error) {
		return none{}, l.during(handle, func(im *importer) error {
			im.refusal = im.before()
			return im.refusal
		})
	})
	callRecords.Handle(m, func(_ context.Context, handle uint64, send func(record) error) error {
		return l.during(handle, func(im *importer) error {
			return im.records(func(key, value []byte) error { return send(record{key, value}) })
		})
	})
}
