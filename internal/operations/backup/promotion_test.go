package backup

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestPromotion(t *testing.T) {
	in := newInstallation(t)
	ctx, org := t.Context(), in.newOrg("ours")
	in.backUp()
	require.OK(t, in.note(ctx, system(), in.place.Address, "", nil, func(t *target) { t.Tokens = []string{"of an earlier backup"} }))
	in.addPump(org, "erased", 0)
	_, err := in.Registry.Devices.BeginErasure(ctx, in.admin, org, "pump", "erased")
	require.OK(t, err)
	pending := func() int {
		n, err := store.Value[int](store.ForAll(ctx), in.DB, `SELECT pending FROM device_tombstone`)
		require.OK(t, err)
		return n
	}
	before := pending()

	at := time.Now().Truncate(time.Millisecond)
	require.OK(t, in.RecordPromotion(ctx, time.Time{}, at))
	first, _ := in.Gap(org)
	require.OK(t, in.RecordPromotion(ctx, time.Time{}, at))
	if again, _ := in.Gap(org); again != first || first.To.Before(at) || at.Sub(first.From) != unknownLag {
		t.Errorf("the gap is %v, and then %v", first, again)
	}
	if pending() != before+1 {
		t.Error("the erasure is not repeated once")
	}
	in.backUp()
}
