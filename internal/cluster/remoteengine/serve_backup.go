package remoteengine

import (
	"context"
	"errors"
	"sync"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A taken is a snapshot that the server holds for its client.
type taken struct {
	engine.StoreSnapshot
	resume func() bool
	free   context.CancelFunc
}

var errNoSnapshot = errors.New("the snapshot is closed")

func (s *server) snapshot(ctx context.Context, r request[none]) (none, error) {
	snap, resume, err := s.engine.Snapshot()
	if err != nil {
		return none{}, err
	}
	life, free := context.WithCancel(s.ctx)
	t := &taken{snap, sync.OnceValue(resume), free}
	s.snapshots.put(r.Handle, t)
	s.wg.Go(func() {
		<-life.Done()
		s.snapshots.take(r.Handle)
		t.resume()
		_ = t.Close() // there is nobody left to tell
	})
	if ctx.Err() != nil { // the client may have freed the handle before it existed
		free()
	}
	return none{}, nil
}

func (s *server) handleBackups() {
	method(s, callSnapshot, s.snapshot)
	method(s, callResume, func(_ context.Context, r request[none]) (bool, error) {
		t := s.snapshots.get(r.Handle)
		return t != nil && t.resume(), nil
	})
	items(s, callExport, func(ctx context.Context, r request[none], send func(record) error) error {
		t := s.snapshots.get(r.Handle)
		if t == nil {
			return errNoSnapshot
		}
		return t.Export(ctx, r.Partition)(func(key, value []byte) error { return send(record{key, value}) })
	})
	items(s, callOutline, func(ctx context.Context, r request[none], send func(record) error) error {
		t := s.snapshots.get(r.Handle)
		if t == nil {
			return errNoSnapshot
		}
		return t.Outline(ctx, r.Partition)(func(key, value []byte) error { return send(record{key, value}) })
	})
	method(s, callCheck, func(ctx context.Context, r request[none]) (out checked, err error) {
		t := s.snapshots.get(r.Handle)
		if t == nil {
			return out, errNoSnapshot
		}
		out.Queued, out.Retained, err = t.Check(ctx, r.Partition)
		return out, err
	})
	method(s, callImport, func(ctx context.Context, r request[none]) (none, error) {
		return none{}, s.engine.Import(ctx, r.Partition, recordsOf(callRecords.Call(ctx, s.conn, r.Handle)), func() error {
			_, err := callBefore.Call(ctx, s.conn, r.Handle)
			return err
		})
	})
}
