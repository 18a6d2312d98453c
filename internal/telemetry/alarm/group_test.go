package alarm

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestRuleOfAnEarlierReleaseStaysWithItsGroup(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	ctx := store.ForAll(t.Context())
	w.group("hall", "fridge:a")
	w.create(Rule{Group: "hall", Above: new(8.0)})
	require.OK(t, w.DB.Update(ctx, func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `UPDATE alarm_rule SET definition = REPLACE(definition, '"group_created"', '"unknown"')`)
	}))
	require.OK(t, ConvertGroups(ctx, w.DB))
	w.restart(0)
	w.send("fridge:a", 9)
	w.want("fridge:a active")

	require.OK(t, w.Devices.DeleteGroup(ctx, w.admin, w.org, "hall"))
	w.group("hall", "fridge:a", "fridge:b")
	require.OK(t, ConvertGroups(ctx, w.DB)) // as at each start
	w.pass(5)
	w.send("fridge:b", 9)
	w.want("fridge:a cleared")

	w.edit(func(*Rule) {})
	if n := len(w.alarms()); n != 3 {
		t.Errorf("after it was saved unchanged, the rule has had %d alarms", n)
	}
}
