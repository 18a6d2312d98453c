package leavers_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A restore gives a deleted key the values of the journal, so those must not let it work again if its owner returns.
func TestEndedKeyIsRevokedInTheJournal(t *testing.T) {
	f, ctx := newFirm(t), t.Context()
	require.Value(f.Leavers.Remove(ctx, f.Admin, f.Org, "ann", endAll))
	const q = `SELECT content FROM decision WHERE subject = 'application' AND name = $1 AND deleted`
	var row map[string]string
	require.OK(t, json.Unmarshal(require.Value(store.Value[[]byte](store.ForAll(ctx), f.DB, q, f.Key.Key)), &row))
	secrets := row["token_hash"+decision.HexSuffix] + row["scram"+decision.HexSuffix] + row["old_hash"+decision.HexSuffix]
	if row["disabled"] != "1" || secrets == "" || strings.Trim(secrets, "0") != "" {
		t.Errorf("the journal has %v", row)
	}
}
