package partitioned

import (
	"cmp"
	"context"
	"net"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A separate history role has one whole store, and no elections. Its protocol has neither the handshake nor the tokens that
// make a call safe to repeat, and it imports a backup by itself. Released versions speak it, so it keeps its own methods.
const (
	roleAppend       rpc.Method[request, []tsdb.Outcome]     = "series.add"
	roleBytes        rpc.Method[request, int64]              = "series.bytes"
	rolePosition     rpc.Method[request, uint64]             = "series.position"
	roleNames        rpc.Method[request, []tsdb.Name]        = "series.names"
	roleExists       rpc.Method[request, bool]               = "series.exists"
	roleReadings     rpc.Stream[request, []tsdb.Point]       = "series.readings"
	roleAggregate    rpc.Method[request, []tsdb.Point]       = "series.periods"
	roleLive         rpc.Method[request, *tsdb.Reading]      = "series.live"
	roleLast         rpc.Method[request, *tsdb.Point]        = "series.last"
	roleDelete       rpc.Method[request, none]               = "series.delete"
	roleCorrect      rpc.Method[request, tsdb.Corrected]     = "series.correct"
	roleOrgs         rpc.Method[request, []auth.OrgID]       = "series.orgs"
	roleUnflushed    rpc.Method[request, int64]              = "series.unflushed"
	roleFlushAt      rpc.Method[request, int64]              = "series.flush_at"
	roleFlush        rpc.Method[request, none]               = "series.flush"
	roleExpire       rpc.Method[request, none]               = "series.expire"
	roleDrop         rpc.Method[request, none]               = "series.drop"
	roleSnapshot     rpc.Method[request, none]               = "series.snapshot"
	roleRelease      rpc.Method[request, none]               = "series.release"
	roleImport       rpc.Method[request, none]               = "series.import"
	roleRecords      rpc.Stream[request, record]             = "series.records" // of a snapshot or, from the client, of an import
	roleChannels     rpc.Method[request, int64]              = "series.channels"
	roleChannelNames rpc.Stream[request, []tsdb.ChannelName] = "series.channel_names"
	roleEachName     rpc.Stream[request, []tsdb.Name]        = "series.each_name"
	roleLatest       rpc.Stream[request, []tsdb.Latest]      = "series.latest"
	roleScan         rpc.Stream[request, series]             = "series.scan"

	// These are for queues other than 0, which an earlier release must refuse.
	roleAppendFromQueue rpc.Method[request, []tsdb.Outcome] = "series.add_from_queue"
	rolePositionInQueue rpc.Method[request, uint64]         = "series.position_in_queue"
	roleProgress        rpc.Method[request, tsdb.Progress]  = "series.progress"
)

// A series is some points of one channel.
type series struct {
	Name   tsdb.Name
	Points []tsdb.Point
}

// ServeRole serves a RoleClient until nc closes, or another one is admitted.
func (s *Server) ServeRole(ctx context.Context, nc net.Conn) {
	var m rpc.Mux
	a := &admission{}
	s.handleRoleChanges(&m)
	s.handleRoleQueries(&m)
	s.handleRoleBackups(&m, &a.snapshots)
	noHandshake := func(net.Conn) error { return nil }
	s.serve(ctx, a, nc, &m, noHandshake)
}

func (s *Server) handleRoleChanges(m *rpc.Mux) {
	add := func(ctx context.Context, q request) ([]tsdb.Outcome, error) {
		var at *tsdb.Position
		if q.At != nil {
			at = &tsdb.Position{Queue: q.Queue, Offset: *q.At}
		}
		limit := tsdb.Usage{Bytes: q.Quota, Channels: cmp.Or(q.Channels, tsdb.MaxPerOrg)}
		return s.store.AppendBatch(ctx, q.Org, tsdb.NewBatch(q.Readings, at, limit))
	}
	roleAppend.Handle(m, add)
	roleAppendFromQueue.Handle(m, add)
	roleCorrect.Handle(m, s.correct)
	s.handleUpkeep(m, roleDelete, roleDrop, roleFlush, roleExpire)
}

func (s *Server) handleRoleQueries(m *rpc.Mux) {
	db := s.store
	roleOrgs.Handle(m, func(context.Context, request) ([]auth.OrgID, error) { return db.Orgs() })
	roleUnflushed.Handle(m, func(context.Context, request) (int64, error) { return db.Unflushed(), nil })
	roleFlushAt.Handle(m, func(context.Context, request) (int64, error) { return db.FlushAt(), nil })
	locate := func(ctx context.Context, q request) (uint64, error) { return db.Position(ctx, q.Org, q.Queue) }
	rolePosition.Handle(m, locate)
	rolePositionInQueue.Handle(m, locate)
	roleProgress.Handle(m, func(ctx context.Context, q request) (tsdb.Progress, error) { return db.Progress(ctx, q.Org, q.Queue) })
	roleBytes.Handle(m, func(ctx context.Context, q request) (int64, error) { return db.Bytes(ctx, q.Org) })
	roleChannels.Handle(m, func(ctx context.Context, q request) (int64, error) { return db.Channels(ctx, q.Org) })
	roleNames.Handle(m, func(ctx context.Context, q request) ([]tsdb.Name, error) { return db.Names(ctx, q.Org, q.Name.Source) })
	roleChannelNames.Handle(m, s.channelNames)
	roleReadings.Handle(m, s.readings)
	roleAggregate.Handle(m, s.aggregate)
	roleExists.Handle(m, func(ctx context.Context, q request) (bool, error) {
		return db.Read(ctx, q.Org, q.Name, func(tsdb.View) error { return nil })
	})
	roleLast.Handle(m, func(ctx context.Context, q request) (found *tsdb.Point, err error) {
		_, err = db.Read(ctx, q.Org, q.Name, func(v tsdb.View) error {
			p, ok, err := v.Last()
			if ok {
				found = &p
			}
			return err
		})
		return found, err
	})
	roleLive.Handle(m, func(ctx context.Context, q request) (found *tsdb.Reading, err error) {
		_, err = db.Read(ctx, q.Org, q.Name, func(v tsdb.View) error {
			r, ok, err := v.Live()
			if ok {
				found = &r
			}
			return err
		})
		return found, err
	})
	roleEachName.Handle(m, func(ctx context.Context, q request, send func([]tsdb.Name) error) error {
		return db.EachName(ctx, q.Org, send)
	})
	roleLatest.Handle(m, func(ctx context.Context, q request, send func([]tsdb.Latest) error) error {
		return db.Latest(ctx, q.Org, q.Name.Channel, send)
	})
	roleScan.Handle(m, func(ctx context.Context, q request, send func(series) error) error {
		r := tsdb.Range{Channel: q.Name.Channel, From: q.From, To: q.To, Grid: q.Grid, Limit: q.Limit}
		return db.Scan(ctx, q.Org, r, func(name tsdb.Name, points []tsdb.Point) error { return send(series{name, points}) })
	})
}

func (s *Server) handleRoleBackups(m *rpc.Mux, snapshots *exports) {
	roleSnapshot.Handle(m, func(_ context.Context, q request) (none, error) {
		taken, err := s.store.Snapshot()
		if err != nil {
			return none{}, err
		}
		read := func(q request) tsdb.Records { return taken.Export(q.Org) }
		snapshots.add(q.Handle, &export{read: read, free: taken.Close})
		return none{}, nil
	})
	roleRecords.Handle(m, snapshots.send)
	roleRelease.Handle(m, func(_ context.Context, q request) (none, error) { return none{}, snapshots.release(q.Handle) })
	roleImport.Handle(m, func(ctx context.Context, q request) (none, error) {
		conn, err := s.caller(ctx)
		if err != nil {
			return none{}, err
		}
		return none{}, s.store.Import(ctx, q.Org, receiveRecords(ctx, conn, roleRecords, q))
	})
}
