package backup

import (
	"context"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/backup/archive"
	"github.com/keepmq/keepmq/internal/engine/embedded"
	"github.com/keepmq/keepmq/internal/keyring"
	"github.com/keepmq/keepmq/internal/series"
)

// readMessages passes an organisation's sessions and messages to use. If a chunk is lost,
// use fails, and is called again with all that can be saved.
func (src *Source) readMessages(ctx context.Context, org auth.OrgID, scratch string, use func(archive.Records) error) error {
	p := src.parts[string(org)]
	err := use(p.Stream(ctx, streamMessages))
	if !archive.IsLost(err) {
		return err
	}
	lost, err := embedded.ReconcileExport(ctx, scratch, org, p.Salvage(ctx, streamMessages, func() {}), use)
	if err != nil {
		return err
	}
	src.lose(org, "some "+lost)
	return nil
}

// readHistory is readMessages for the history.
func (src *Source) readHistory(ctx context.Context, org auth.OrgID, sealer *keyring.Sealer, use func(archive.Records) error) error {
	p := src.parts[string(org)]
	err := use(p.Stream(ctx, streamHistory))
	if !archive.IsLost(err) {
		return err
	}
	salvage := series.NewSalvage(org, sealer)
	if err := use(salvage.Filter(p.Salvage(ctx, streamHistory, salvage.Gap))); err != nil {
		return err
	}
	for _, what := range describeHistory(salvage.Loss()) {
		src.lose(org, what)
	}
	return nil
}
