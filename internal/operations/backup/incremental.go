package backup

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// chunkCaches say which chunks the streams of a backup had. They are only in memory. So the first
// backup after a start reads everything, whatever has happened to the data folder meanwhile.
type chunkCaches map[orgStream]archive.Cache

type orgStream struct {
	org  auth.OrgID
	name string
}

// partStreams are the streams of one part. Unchanged chunks of the incremental ones are not read
// again, which is possible only for stores in this process.
type partStreams struct {
	whole       map[string]archive.Records
	incremental []*archive.Incremental
}

func (p *partStreams) addMessages(ctx context.Context, messages engine.Snapshot, org auth.OrgID) {
	p.whole[streamMessagesOutline] = messages.Outline(ctx, org)
	local, ok := partition.Unwrap(ctx, messages, org).(*embedded.Snapshot)
	if !ok {
		p.whole[streamMessages] = messages.Export(ctx, org)
		return
	}
	id := engine.PartitionOf(org, 0)
	p.incremental = append(p.incremental, &archive.Incremental{
		Stream:  streamMessages,
		After:   func(key []byte) archive.Records { return local.ExportAfter(ctx, id, key) },
		Version: func(after, through []byte) ([]byte, error) { return local.Version(ctx, id, after, through) },
	})
}

// addHistory leaves out the outline if outliner is nil.
func (p *partStreams) addHistory(history tsdb.Snapshot, org auth.OrgID, outliner *tsdb.Outliner) {
	local, ok := history.(*tsdb.LocalSnapshot)
	if !ok || outliner == nil {
		p.whole[streamHistory] = history.Export(org)
		if outliner != nil {
			p.whole[streamHistoryOutline] = outliner.Outline(history.Export(org))
		}
		return
	}
	export := func(key []byte) archive.Records { return local.ExportAfter(org, key) }
	outline := func(key []byte) archive.Records { return outliner.Outline(export(key)) }
	version := func(after, through []byte) ([]byte, error) { return local.Version(org, after, through) }
	p.incremental = append(p.incremental,
		&archive.Incremental{Stream: streamHistory, After: export, Version: version},
		&archive.Incremental{Stream: streamHistoryOutline, After: outline, Version: version, Small: true})
}

// writeOrg writes the part of an organisation, and adds the chunks of its streams to next.
func (s *Service) writeOrg(ctx context.Context, w *archive.Writer, n *snapshot, org auth.OrgID, next chunkCaches) error {
	var outliner *tsdb.Outliner
	sealer, err := s.Ring.Sealer(ctx, org)
	switch {
	case err == nil:
		outliner = tsdb.NewOutliner(org, sealer, w.Pace)
	case errs.CodeOf(err) != errs.NotFound: // otherwise the organisation was deleted during the backup
		return err
	}
	p := partStreams{whole: map[string]archive.Records{streamState: n.rows(string(org)), streamArtifacts: s.Blobs.Export(ctx, org)}}
	p.addMessages(ctx, n.messages, org)
	p.addHistory(n.history, org, outliner)
	for _, in := range p.incremental {
		in.Cache = s.chunks[orgStream{org, in.Stream}]
	}
	if err := w.WritePart(ctx, string(org), n.about[string(org)], p.whole, p.incremental...); err != nil {
		return err
	}
	for _, in := range p.incremental {
		next[orgStream{org, in.Stream}] = in.Cache
	}
	return nil
}
