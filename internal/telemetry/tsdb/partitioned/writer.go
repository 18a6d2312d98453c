package partitioned

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// statusAge is how long a Writer caches the usage of the partitions that it does not write to.
const statusAge = time.Second

// Writers are the links of the leader of a message group to all partitions.
type Writers struct{ *caller }

// OpenWriters returns Writers that dial when they are used. From c they need Partitions, Leading, and a Dial
// that connects to Server.ServeWriters.
func OpenWriters(ctx context.Context, c Config) Writers { return Writers{newCaller(ctx, c)} }

// Close ends all calls.
func (ws Writers) Close() error {
	ws.stop()
	return ws.closeLinks()
}

// For returns the one Writer of a Grant.
func (ws Writers) For(g Grant) *Writer { return &Writer{caller: ws.caller, grant: g} }

// A Writer appends the events of one queue, without passing them through control. One goroutine uses it at a time.
type Writer struct {
	*caller
	grant    Grant
	sequence uint64
	statuses []tsdb.Status // by partition
	loaded   time.Time     // zero: statuses is not valid
}

func (w *Writer) nextRequest() request {
	w.sequence++
	return request{Org: w.grant.Org, Grant: w.grant, Sequence: w.sequence}
}

// Position is as in tsdb.Database.
func (w *Writer) Position(ctx context.Context) (uint64, error) {
	if len(w.links()) == 0 {
		return 0, errNotLeading // this node has yet to learn of the groups
	}
	statuses, err := callAll(ctx, w.caller, callStatus, w.nextRequest())
	if err != nil {
		return 0, err
	}
	w.statuses, w.loaded = statuses, time.Now()
	return positionOf(statuses, w.grant.Queue), nil
}

// Progress is as in tsdb.Database.
func (w *Writer) Progress(ctx context.Context) (tsdb.Progress, error) {
	_, err := w.Position(ctx) // which reads the statuses
	return progressOf(w.statuses, w.grant.Queue), err
}

// Append is as in tsdb.Database. The limit is that of the whole organisation.
func (w *Writer) Append(ctx context.Context, readings []tsdb.Reading, offset uint64, limit tsdb.Usage) (outcomes []tsdb.Outcome, err error) {
	if err := tsdb.CheckTimes(readings); err != nil {
		return nil, err
	}
	if time.Since(w.loaded) > statusAge || mayReach(limit, totalUsage(w.statuses), tsdb.MaxGrowth(readings)) {
		if _, err := w.Position(ctx); err != nil {
			return nil, err
		}
	}
	q := w.nextRequest()
	if len(readings) == 0 {
		w.loaded = time.Time{}
		q.Batch = tsdb.Batch{Queue: w.grant.Queue, Progress: &tsdb.Progress{Position: offset}, Reset: true}
		return nil, changeAll(ctx, w.caller, callAppend, q)
	}
	outcomes, err = w.appendParts(ctx, q, w.statuses, readings, &tsdb.Position{Queue: w.grant.Queue, Offset: offset}, limit)
	if err != nil {
		w.loaded = time.Time{}
	}
	return outcomes, err
}
