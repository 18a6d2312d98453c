package history

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// An import adds only what its audit record covers, for as long as its caller may.
func TestImportStaysWithinItsAuditRecord(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	ctx, path := t.Context(), "/orgs/"+d.Org
	for _, id := range []string{"a", "b", "outside"} {
		d.Keepmq("", "device", "create", "sensor", id)
	}
	d.API.Call(http.MethodPost, path+"/groups", keepmq.NewGroup{ID: "hall"}, nil)
	a, b := keepmq.DeviceName{Type: "sensor", ID: "a"}, keepmq.DeviceName{Type: "sensor", ID: "b"}
	d.API.Call(http.MethodPatch, path+"/groups/hall/devices", keepmq.GroupChange{Add: []keepmq.DeviceName{a, b}}, nil)
	var limited, other keepmq.AppWithToken
	d.API.Call(http.MethodPost, path+"/apps", keepmq.NewApp{Limited: true, Groups: []string{"hall"}}, &limited)
	d.API.Call(http.MethodPost, path+"/apps", keepmq.NewApp{}, &other)

	first := time.Now().Add(-time.Hour).UTC().Truncate(time.Second)
	scope := keepmq.ImportScope{Devices: []string{"outside"}, Readings: 3, First: first, Last: first.Add(time.Minute)}
	_, err := d.ClientOf(limited).StartImport(ctx, d.Org, scope)
	d.Refuses(err, http.StatusNotFound, `"outside" not found`)
	scope.Devices = []string{"a"}
	started, err := d.ClientOf(limited).StartImport(ctx, d.Org, scope)
	require.OK(t, err)
	send := func(app keepmq.AppWithToken, device string, seconds ...int) (string, error) {
		var batch keepmq.ImportBatch
		for _, s := range seconds {
			batch.Csv += fmt.Sprintf("%s,%s,n,%d\n", first.Add(time.Duration(s)*time.Second).Format(time.RFC3339), device, s)
		}
		answer, err := d.ClientOf(app).ImportBatch(ctx, d.Org, started.ID, batch)
		return fmt.Sprint(answer.Outcomes), err
	}
	accepts := func(want, device string, seconds ...int) {
		t.Helper()
		if got, err := send(limited, device, seconds...); got != want || err != nil {
			t.Fatalf("%s, %v, want %s", got, err, want)
		}
	}

	_, err = send(limited, "b", 1)
	d.Refuses(err, http.StatusConflict, "did not announce")
	_, err = send(limited, "a", 1, 61)
	d.Refuses(err, http.StatusConflict, "reading 2: the import did not announce")
	_, err = send(other, "a", 1)
	d.Refuses(err, http.StatusNotFound, "only its starter")
	accepts("[{2 stored}]", "a", 1, 2)
	d.Server.Kill()
	d.Start()
	accepts("[{2 already_there}]", "a", 1, 2) // a retry
	_, err = send(limited, "a", 3, 4)
	d.Refuses(err, http.StatusConflict, "1 readings more than the import announced")
	accepts("[{1 stored}]", "sensor:a", 3)
	if got := fmt.Sprint(d.Recorded("a", "n", 3)); got != "[1 2 3]" {
		t.Errorf("stored %s", got)
	}

	// Without a list of devices, the caller's present rights are the limit.
	scope.Devices = nil
	started, err = d.ClientOf(limited).StartImport(ctx, d.Org, scope)
	require.OK(t, err)
	accepts("[{1 stored}]", "b", 1)
	_, err = send(limited, "outside", 1)
	d.Refuses(err, http.StatusNotFound, `"outside" not found`)
	d.API.Call(http.MethodPatch, path+"/groups/hall/devices", keepmq.GroupChange{Remove: []keepmq.DeviceName{b}}, nil)
	_, err = send(limited, "b", 2)
	d.Refuses(err, http.StatusNotFound, `"b" not found`)
	d.API.Call(http.MethodDelete, path+"/apps/"+limited.Key, nil, nil)
	_, err = send(limited, "a", 5)
	d.Refuses(err, http.StatusUnauthorized, "")
}

// Neither a file nor the route for one channel loses a reading without saying so.
func TestImportReportsWhatTheStoreLeavesOut(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	path := "/orgs/" + d.Org + "/readings"
	crowd := keepmq.ReadingImport{Device: "sensor-1", Channel: "crowd"}
	file := "time,device,file\n"
	for i := range 1030 {
		crowd.Times, crowd.Values = append(crowd.Times, 1_700_000_000_000), append(crowd.Values, float64(i))
		file += fmt.Sprintf("1700000000,sensor-1,%d\n", i)
	}
	if err := d.API.Do(http.MethodPost, path, crowd, nil); !regexp.MustCompile(`409.*6 of 1030 imported readings were left out`).MatchString(fmt.Sprint(err)) {
		t.Errorf("too many values at one time: %v", err)
	}
	d.Keepmq(`(?s)Skipped 6 readings \(line 1026, line 1027, line 1028\).*Readings +1030 +1024 +0 +6`, "history", "import", d.File("crowd.csv", file))

	old := keepmq.ReadingImport{Device: "sensor-1", Channel: "old", Times: []int64{1_700_000_000_000}, Values: []float64{1}}
	d.API.Call(http.MethodPost, path, old, nil)
	d.Keepmq("7 days", "history", "set", "--raw-days", "7", "--yes")
	d.API.Call(http.MethodPost, path, old, nil) // repeating a request still succeeds
	d.Await("the owner is told", func() bool { return strings.Contains(d.Alert(d.Org, "history.input"), "only aggregates are left") })

	d.Keepmq("", "limit", "set", "org.history_bytes=1024", "--discard-history")
	full := []byte("time,device,full\n")
	for i := range int64(30_000) {
		full = fmt.Appendf(full, "%d,sensor-1,%d\n", time.Now().Unix()-i, i*i)
	}
	d.Keepmq(`(?s)Skipped \d+ readings .*org.history_bytes.*Readings +30000 .*no room for all readings`, "history", "import", d.File("full.csv", string(full)))
}

func TestImportAsksAboutAScale(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Keepmq("", "type", "channel", "sensor", "probe", "--scale", "0.1")
	at, file := time.Now().Add(-time.Minute), filepath.Join(t.TempDir(), "log.csv")
	require.OK(t, os.WriteFile(file, []byte("time,probe\n"+at.Format(time.RFC3339)+",302\n"), 0o600))
	d.Keepmq("give --values sent or recorded", "history", "import", file, "--device", "sensor-1")
	d.Keepmq("", "history", "import", file, "--device", "sensor-1", "--values", "sent")

	var app keepmq.AppWithToken
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/apps", keepmq.NewApp{}, &app)
	one := keepmq.ReadingImport{Device: "sensor-1", Channel: "probe", Times: []int64{at.UnixMilli() + 1000}, Values: []float64{15}}
	if err := d.ClientOf(app).ImportReadings(t.Context(), d.Org, one); !strings.Contains(fmt.Sprint(err), "values_as") {
		t.Errorf("got %v, want the question", err)
	}
	one.ValuesAs = "sent"
	require.OK(t, d.ClientOf(app).ImportReadings(t.Context(), d.Org, one))
	d.Keepmq(`(?s) 30\.2\n.* 1\.5\n`, "history", "query", "sensor-1", "probe")
}
