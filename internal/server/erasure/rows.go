package erasure

import (
	"context"
	"math"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// eraseRows erases what neither a foreign key nor a devices.SetAside has removed. It spares the rows of a later device with the id.
func eraseRows(ctx context.Context, tx *store.Tx, org auth.OrgID, t records.Tombstone) error {
	typ, id, _ := strings.Cut(t.Source, ":")
	inOrg := ":" + string(org) + ":" + t.Source
	until := int64(math.MaxInt64)
	if t.Reused != 0 {
		until = t.Reused * 1000
	}
	const notCurrent = ` AND uid NOT IN (SELECT uid` + records.FromDevice + `)`
	for _, x := range []struct {
		statement string
		args      []any
	}{
		{`DELETE FROM client_state WHERE org = $1 AND client IN ($4, $5)` + notCurrent, []any{org, typ, id, "d" + inOrg, "g" + inOrg}},
		{`DELETE FROM artifact_download WHERE org = $1 AND who IN ($2, $3) AND started_at < $4`,
			[]any{org, "device:" + t.Source, "gateway:" + t.Source, until}},
		{`DELETE FROM dashboard_link WHERE org = $1 AND device = $2 AND created_at < $3`, []any{org, t.Source, until}},
		// The row itself keeps the hardware from enrolling again with the batch's token.
		{`UPDATE enrolment_batch_device SET address = '', key_hash = substr(key_hash, 1, 1)
			WHERE org = $1 AND batch IN (SELECT id FROM enrolment_batch WHERE org = $1) AND type = $2 AND device = $3` + notCurrent, []any{org, typ, id}},
	} {
		if _, err := tx.ExecContext(ctx, x.statement, x.args...); err != nil {
			return err
		}
	}
	return nil
}
