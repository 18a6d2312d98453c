package backup

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// These streams repeat the small records without which intact messages and readings could not
// be restored. Only a restore that has lost a chunk reads them. Older backups have none.
const (
	streamMessagesOutline = "messages outline"
	streamHistoryOutline  = "history outline"
)

// readMessages passes an organisation's sessions and messages to the function use. If a chunk is lost, use
// fails, and is called again with everything that can be salvaged.
func (src *Source) readMessages(ctx context.Context, org auth.OrgID, scratch string, use func(archive.Records) error) error {
	p := src.parts[string(org)]
	err := use(p.Stream(ctx, streamMessages))
	if !archive.IsLost(err) {
		return err
	}
	intact := func(add func(key, value []byte) error) error {
		if err := p.Salvage(ctx, streamMessagesOutline, func() {})(add); err != nil {
			return err
		}
		return p.Salvage(ctx, streamMessages, func() {})(add)
	}
	lost, err := embedded.ReconcileExport(ctx, scratch, org, intact, use)
	if err != nil {
		return err
	}
	src.lose(org, "some "+lost)
	return nil
}

// readHistory is readMessages for the history.
func (src *Source) readHistory(ctx context.Context, org auth.OrgID, sealer tsdb.Sealer, use func(archive.Records) error) error {
	p := src.parts[string(org)]
	err := use(p.Stream(ctx, streamHistory))
	if !archive.IsLost(err) {
		return err
	}
	salvage := tsdb.NewSalvage(org, sealer)
	if len(p.Streams[streamHistoryOutline]) > 0 {
		err := salvage.ReadOutline(p.Stream(ctx, streamHistoryOutline))
		if err != nil && !archive.IsLost(err) {
			return err
		}
	}
	restore := func(salvage *tsdb.Salvage) (tsdb.Loss, error) {
		err := use(salvage.Filter(p.Salvage(ctx, streamHistory, salvage.Gap)))
		return salvage.Loss(), err
	}
	loss, err := restore(salvage)
	if err != nil {
		return err
	}
	if loss.Unnamed > 0 {
		named, err := src.borrowNames(ctx, org, salvage)
		if err == nil && named != nil {
			loss, err = restore(named)
		}
		if err != nil {
			return err
		}
	}
	for _, what := range describeHistory(loss) {
		src.lose(org, what)
	}
	return nil
}

// borrowNames looks in other backups for the names of channels that have intact blocks.
// It returns nil if it finds none.
func (src *Source) borrowNames(ctx context.Context, org auth.OrgID, salvage *tsdb.Salvage) (*tsdb.Salvage, error) {
	left := maxOtherBackups
	for other, err := range src.backup.Others(ctx) {
		if err != nil {
			return nil, err
		}
		part := src.openOther(ctx, other, string(org))
		if part == nil {
			continue
		}
		stream := streamHistoryOutline
		if len(part.Streams[stream]) == 0 {
			stream = streamHistory
		}
		named, err := salvage.BorrowNames(part.Salvage(ctx, stream, func() {}))
		left--
		if named != nil || err != nil || left == 0 {
			return named, err
		}
	}
	return nil, nil
}
