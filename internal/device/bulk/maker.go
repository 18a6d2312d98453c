package bulk

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Belongings returns the handler that lists and ends the running jobs of a person who leaves. An API key's job lasts as long as the key.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.DeviceRead), List: listOwned, End: s.endOwned}
}

func listOwned(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	type row struct{ id, maker string }
	const q = `SELECT id, maker FROM device_job WHERE org = $1 AND state = 'running' ORDER BY id`
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.id, &r.maker} }, q, org)
	if err != nil {
		return nil, errs.While("list running jobs", err)
	}
	var owned []access.Belonging
	for _, r := range rows {
		maker := records.ParseLogged(r.maker)
		if maker.Kind == auth.Person && owners.Has(maker) {
			owned = append(owned, access.Belonging{Kind: "job", ID: r.id, Owner: maker, Ends: "it changes devices in their name"})
		}
	}
	return owned, nil
}

func (s *Service) endOwned(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	e.Action, e.Target = "devices.cancel", b.ID
	const q = `UPDATE device_job SET state = $3, ended_at = $4 WHERE org = $1 AND id = $2 AND state = 'running'`
	return store.Exec(ctx, tx, q, e.Org, b.ID, Cancelled, s.Now().UnixMicro())
}
