package presence

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The packed log has the lines that the plain one has room for, whatever their texts and times.
func TestPackedLogLosesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	reasons := []string{"", "=0", "~1 forged\n~2=0", "größer", strings.Repeat("x", 400)}
	at := time.Date(2026, 5, 6, 7, 8, 9, 0, time.UTC)
	var plain, packed string
	for range 2000 {
		at = at.Add(time.Duration(random.IntN(1e9)-1e8) * time.Millisecond) // a clock can be set back
		e := device(ours, random.IntN(2) == 0)
		e.Address, e.Reason = fmt.Sprint("192.0.2.", random.IntN(50)), reasons[random.IntN(len(reasons))]
		plain = cutLog(line(at, e) + plain)
		packed = packLog(readLog(line(at, e) + packed))
		if got, want := readLog(packed), readLog(plain); !slices.Equal(got, want) {
			t.Fatalf("%q has the lines %v, want %v", packed, got, want)
		}
	}
}

func TestDamagedLinesAreLeftOut(t *testing.T) {
	got := readLog("~\n~! a\n~1 kept\n~1=1\n~1=-1\n~1\n~1=0\n~1 cut")
	if len(got) != 2 || got[0].Message != "kept" || got[1].Message != "kept" {
		t.Errorf("lines: %v", got)
	}
}

// A log from an earlier release goes on, and the row of a device that connects for each report stays small.
func TestLogOfADeviceThatConnectsForEachReport(t *testing.T) {
	w, ctx := start(t), store.ForAll(t.Context())
	w.Note(device(ours, true))
	require.OK(t, w.Write(ctx))
	connected := w.now
	const plain = "2026-05-06T07:08:09.000Z Connected\n2026-05-06T07:08:08.000Z Disconnected by the cl"
	require.OK(t, w.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, `UPDATE client_state SET log = $1`, plain) }))
	leave := device(ours, false)
	leave.Cause, leave.Reason = ByClient, ""
	w.Note(leave)
	require.OK(t, w.Write(ctx))
	x, err := w.State(ctx, root, ours, leave.Client)
	require.OK(t, err)
	if !slices.Equal(messages(x), []string{"Disconnected by the client", "Connected"}) || x.Connected || !x.Since.Equal(connected) {
		t.Fatalf("state: %+v", x)
	}
	for range 20 {
		w.now = w.now.Add(10 * time.Second)
		w.Note(device(ours, true))
		w.Note(leave)
		require.OK(t, w.Write(ctx))
	}
	log, err := store.Value[string](ctx, w.DB, `SELECT log FROM client_state`)
	require.OK(t, err)
	sessions := Sessions(log)
	if len(log) > maxLog/6 || len(sessions) < 15 || sessions[len(sessions)-1] != (Session{w.now, w.now, true}) {
		t.Errorf("the log has %d bytes, and the sessions %v", len(log), sessions)
	}
}
