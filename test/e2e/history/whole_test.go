package history

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A moved organisation answers like the original, also where only aggregates are left and where the unit was another.
func TestMoveKeepsAggregatesAndUnits(t *testing.T) {
	t.Parallel()
	d, random := fixture.NewFleet(t), rand.New(rand.NewPCG(7, 8))
	d.Keepmq("", "device", "create", "sensor:gone")
	d.Keepmq("", "type", "channel", "sensor", "energy", "--unit", "Wh")
	var file strings.Builder
	file.WriteString("time,device,energy\n")
	for at := time.Now().AddDate(0, 0, -40); time.Since(at) > time.Hour; at = at.Add(time.Duration(1+random.IntN(1800)) * time.Second) {
		fmt.Fprintf(&file, "%d,sensor-1,%d\n%[1]d,gone,%[2]d\n", at.Unix(), random.IntN(1000))
	}
	d.Keepmq("Imported", "history", "import", d.File("all.csv", file.String()))
	d.Keepmq("are in Wh", "type", "channel", "sensor", "energy", "--unit", "kWh")
	d.Keepmq(`energy +\d+ Wh `, "history", "list", "sensor-1")
	d.Keepmq("", "device", "delete", "gone", "--yes")
	d.Keepmq("for ever", "history", "set", "--raw-days", "10", "--minute-days", "20", "--hour-days", "30", "--yes")

	export := filepath.Join(t.TempDir(), "org.zip")
	d.Keepmq("Exported", "org", "export", "--out", export)
	d.Keepmq(`(?s)aggregates +\d+.*marks of earlier units +1`, "org", "import", export, "--id", "copy01", "--name", "Copy", "--credentials", export+".csv")
	output := func(line string) string {
		out, err := d.Command(strings.Fields(line)...).Output()
		require.OK(t, err)
		return string(out)
	}
	// The figure of a step that is still running changes by the moment.
	period := " --since " + time.Now().AddDate(0, 0, -50).Format(time.DateOnly) + " --until " + time.Now().Add(-time.Hour).Format(time.RFC3339)
	for _, line := range []string{
		"history show", "history export sensor-1", "history query sensor-1 energy --step 5m" + period,
		"history query sensor-1 energy --step 1h" + period, "history query sensor-1 energy --step 1d" + period,
	} {
		if original, moved := output(line+" --org "+d.Org), output(line+" --org copy01"); moved != original {
			t.Errorf("%s differs after the move:\n%.600s\nwas:\n%.600s", line, moved, original)
		}
	}
	d.Typed("history query sensor-1 energy --since 50d --step 1d --org copy01", "are in Wh")
	d.Typed("history list --org copy01", "sensor:gone~")
	d.Typed("type channel sensor energy --past convert --org copy01", "were converted")

	// Only an import may bring them.
	api := d.ClientOf(keepmq.AppWithToken{Token: d.API.Token()})
	d.Refuses(api.ImportUnits(t.Context(), "copy01", keepmq.MovedUnits{Units: []keepmq.MovedUnit{}}), http.StatusConflict, "not being imported")
	d.Refuses(api.ImportAggregates(t.Context(), "copy01", "x", keepmq.AggregateBatch{Csv: "x"}), http.StatusConflict, "not being imported")
}

func TestAPIKeepsTheStoredValueByDefault(t *testing.T) {
	t.Parallel()
	d, ctx := fixture.NewFleet(t), t.Context()
	api, at := d.ClientOf(keepmq.AppWithToken{Token: d.API.Token()}), time.Now().AddDate(-1, 0, 0).Truncate(time.Second).UTC()
	send := func(value float64) error {
		return api.ImportReadings(ctx, d.Org, keepmq.ReadingImport{Device: "sensor-1", Channel: "kw", Times: []int64{at.UnixMilli()}, Values: []float64{value}})
	}
	require.OK(t, send(1))
	require.OK(t, send(1))
	d.Refuses(send(5), http.StatusConflict, "another value")
	started, err := api.StartImport(ctx, d.Org, keepmq.ImportScope{Readings: 1, First: at, Last: at})
	require.OK(t, err)
	answer, err := api.ImportBatch(ctx, d.Org, started.ID, keepmq.ImportBatch{Csv: at.Format(time.RFC3339) + ",sensor-1,kw,5\n"})
	if err != nil || answer.Outcomes[0].Outcome != "differs" {
		t.Errorf("got %+v: %v", answer, err)
	}
	// An export without a period has the reading of last year, in each format.
	d.Typed("history export", `^time,device,channel,value\n[^\n]*,kw,1\n$`)
	d.Typed("history export --until 7d", `,kw,1\n$`)
	d.Typed("history export --format spreadsheet", `,kw,1,`)
}

func TestNewReadingsPushOutTheOldest(t *testing.T) {
	t.Parallel()
	d, random := fixture.NewFleet(t), rand.New(rand.NewPCG(1, 2))
	var file strings.Builder
	file.WriteString("time,noise\n")
	for i := range int64(20_000) {
		fmt.Fprintf(&file, "%d,%v\n", time.Now().Unix()-3600-i*60, random.Float64())
	}
	d.Keepmq("Imported 20000", "history", "import", d.File("old.csv", file.String()), "--device", "sensor-1")
	d.Keepmq("would give way for good", "limit", "set", "org.history_bytes=100000")
	d.Keepmq("100000", "limit", "set", "org.history_bytes=100000", "--discard-history")
	d.Send(`{"celsius":20}`, `{"celsius":21}`)
	d.Await("the owner is told", func() bool { return strings.Contains(d.Alert(d.Org, "history.thinned"), "have become aggregates") })
	d.Send(`{"celsius":22}`)
	if got := d.Recorded("sensor-1", "celsius", 3); fmt.Sprint(got) != "[20 21 22]" || d.Alert(d.Org, "history.filling") == "" {
		t.Errorf("stored: %v; the warning: %q", got, d.Alert(d.Org, "history.filling"))
	}
	d.Typed("history export sensor-1 noise", "kept only as aggregates")
}
