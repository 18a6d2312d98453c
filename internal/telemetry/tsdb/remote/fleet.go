package remote

import (
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A series is some points of one channel.
type series struct {
	Name   tsdb.Name
	Points []tsdb.Point
}

const (
	channels     rpc.Method[request, int64]              = "series.channels"
	channelNames rpc.Stream[request, []tsdb.ChannelName] = "series.channel_names"
	eachName     rpc.Stream[request, []tsdb.Name]        = "series.each_name"
	latest       rpc.Stream[request, []tsdb.Latest]      = "series.latest"
	scan         rpc.Stream[request, series]             = "series.scan"
)

const namesPerMessage = 1000

func handleFleet(m *rpc.Mux, db tsdb.Database) {
	channels.Handle(m, func(ctx context.Context, q request) (int64, error) { return db.Channels(ctx, q.Org) })
	channelNames.Handle(m, func(ctx context.Context, q request, send func([]tsdb.ChannelName) error) error {
		all, err := db.ChannelNames(ctx, q.Org)
		if err != nil {
			return err
		}
		for some := range slices.Chunk(all, namesPerMessage) {
			if err := send(some); err != nil {
				return err
			}
		}
		return nil
	})
	eachName.Handle(m, func(ctx context.Context, q request, send func([]tsdb.Name) error) error {
		return db.EachName(ctx, q.Org, send)
	})
	latest.Handle(m, func(ctx context.Context, q request, send func([]tsdb.Latest) error) error {
		return db.Latest(ctx, q.Org, q.Name.Channel, send)
	})
	scan.Handle(m, func(ctx context.Context, q request, send func(series) error) error {
		r := tsdb.Range{Channel: q.Name.Channel, From: q.From, To: q.To, Grid: q.Grid, Limit: q.Limit}
		return db.Scan(ctx, q.Org, r, func(name tsdb.Name, points []tsdb.Point) error { return send(series{name, points}) })
	})
}

func stream[Out any](ctx context.Context, c *Client, m rpc.Stream[request, Out], q request, fn func(Out) error) error {
	conn, err := c.link.Conn(ctx)
	if err != nil {
		return err
	}
	for out, err := range m.Call(ctx, conn, q) {
		if err != nil {
			return err
		}
		if err := fn(out); err != nil {
			return err
		}
	}
	return nil
}

// Channels implements tsdb.Database.
func (c *Client) Channels(ctx context.Context, id auth.OrgID) (int64, error) {
	n, err := call(ctx, c, channels, request{Org: id})
	if !errors.Is(err, rpc.ErrUnknownMethod) {
		return n, err
	}
	all, err := call(ctx, c, names, request{Org: id})
	return int64(len(all)), err
}

// EachName implements tsdb.Database.
func (c *Client) EachName(ctx context.Context, id auth.OrgID, fn func([]tsdb.Name) error) error {
	err := stream(ctx, c, eachName, request{Org: id}, fn)
	if !errors.Is(err, rpc.ErrUnknownMethod) {
		return err
	}
	all, err := call(ctx, c, names, request{Org: id})
	if err != nil {
		return err
	}
	return fn(all)
}

// ChannelNames implements tsdb.Database.
func (c *Client) ChannelNames(ctx context.Context, id auth.OrgID) (all []tsdb.ChannelName, err error) {
	err = stream(ctx, c, channelNames, request{Org: id}, func(some []tsdb.ChannelName) error {
		all = append(all, some...)
		return nil
	})
	if !errors.Is(err, rpc.ErrUnknownMethod) {
		return all, err
	}
	every, err := call(ctx, c, names, request{Org: id})
	return tsdb.ChannelNamesOf(every), err
}

// Latest implements tsdb.Database.
func (c *Client) Latest(ctx context.Context, id auth.OrgID, channel string, fn func([]tsdb.Latest) error) error {
	err := stream(ctx, c, latest, request{Org: id, Name: tsdb.Name{Channel: channel}}, fn)
	if !errors.Is(err, rpc.ErrUnknownMethod) {
		return err
	}
	every, err := call(ctx, c, names, request{Org: id})
	if err != nil {
		return err
	}
	return tsdb.LatestOf(ctx, c, id, every, channel, fn)
}

// Scan implements tsdb.Database. The server reads all sources, and Wants is applied here.
func (c *Client) Scan(ctx context.Context, id auth.OrgID, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) error {
	q := request{Org: id, Name: tsdb.Name{Channel: r.Channel}, From: r.From, To: r.To, Grid: r.Grid, Limit: r.Limit}
	err := stream(ctx, c, scan, q, func(s series) error {
		if r.Wants != nil && !r.Wants(s.Name.Source) {
			return nil
		}
		return fn(s.Name, s.Points)
	})
	if !errors.Is(err, rpc.ErrUnknownMethod) {
		return err
	}
	every, err := call(ctx, c, names, request{Org: id})
	if err != nil {
		return err
	}
	return tsdb.ScanOf(ctx, c, id, every, r, fn)
}
