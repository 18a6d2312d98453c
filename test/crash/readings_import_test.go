package crash

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
)

// clientOf returns a client of the running server, with an API key.
func (d *desk) clientOf(app keepmq.AppWithToken) *keepmq.Client {
	transport := &http.Transport{TLSClientConfig: d.s.TLS(), DisableKeepAlives: true}
	return &keepmq.Client{Server: fmt.Sprint("https://localhost:", d.s.HTTPSPort), Key: app.Key, Token: app.Token, HTTP: &http.Client{Transport: transport}}
}

// refuses checks the status and the reason of a refusal.
func (d *desk) refuses(err error, status int, reason string) {
	d.t.Helper()
	var refusal *keepmq.Error
	if !errors.As(err, &refusal) || refusal.Status != status || !strings.Contains(refusal.Detail, reason) {
		d.t.Fatalf("%v, want status %d and %q", err, status, reason)
	}
}

// An import adds only what its audit record covers, for as long as its caller may.
func TestImportStaysWithinItsAuditRecord(t *testing.T) {
	d := newFleetDesk(t)
	ctx, path := t.Context(), "/orgs/"+d.org
	for _, id := range []string{"a", "b", "outside"} {
		d.keepmq("", "device", "create", "sensor", id)
	}
	d.api.Call(http.MethodPost, path+"/groups", keepmq.NewGroup{ID: "hall"}, nil)
	a, b := keepmq.DeviceName{Type: "sensor", ID: "a"}, keepmq.DeviceName{Type: "sensor", ID: "b"}
	d.api.Call(http.MethodPatch, path+"/groups/hall/devices", keepmq.GroupChange{Add: []keepmq.DeviceName{a, b}}, nil)
	var limited, other keepmq.AppWithToken
	d.api.Call(http.MethodPost, path+"/apps", keepmq.NewApp{Limited: true, Groups: []string{"hall"}}, &limited)
	d.api.Call(http.MethodPost, path+"/apps", keepmq.NewApp{}, &other)

	first := time.Now().Add(-time.Hour).UTC().Truncate(time.Second)
	scope := keepmq.ImportScope{Devices: []string{"outside"}, Readings: 3, First: first, Last: first.Add(time.Minute)}
	_, err := d.clientOf(limited).StartImport(ctx, d.org, scope)
	d.refuses(err, http.StatusNotFound, `"outside" not found`)
	scope.Devices = []string{"a"}
	started, err := d.clientOf(limited).StartImport(ctx, d.org, scope)
	d.must(err)
	send := func(app keepmq.AppWithToken, device string, seconds ...int) (string, error) {
		var batch keepmq.ImportBatch
		for _, s := range seconds {
			batch.Csv += fmt.Sprintf("%s,%s,n,%d\n", first.Add(time.Duration(s)*time.Second).Format(time.RFC3339), device, s)
		}
		answer, err := d.clientOf(app).ImportBatch(ctx, d.org, started.ID, batch)
		return fmt.Sprint(answer.Outcomes), err
	}
	accepts := func(want, device string, seconds ...int) {
		t.Helper()
		if got, err := send(limited, device, seconds...); got != want || err != nil {
			t.Fatalf("%s, %v, want %s", got, err, want)
		}
	}

	_, err = send(limited, "b", 1)
	d.refuses(err, http.StatusConflict, "did not announce")
	_, err = send(limited, "a", 1, 61)
	d.refuses(err, http.StatusConflict, "reading 2: the import did not announce")
	_, err = send(other, "a", 1)
	d.refuses(err, http.StatusNotFound, "only its starter")
	accepts("[{2 stored}]", "a", 1, 2)
	d.s.Kill()
	d.start()
	accepts("[{2 already_there}]", "a", 1, 2) // a retry
	_, err = send(limited, "a", 3, 4)
	d.refuses(err, http.StatusConflict, "1 readings more than the import announced")
	accepts("[{1 stored}]", "sensor:a", 3)
	if got := fmt.Sprint(d.recorded("a", "n", 3)); got != "[1 2 3]" {
		t.Errorf("stored %s", got)
	}

	// Without a list of devices, the caller's present rights are the limit.
	scope.Devices = nil
	started, err = d.clientOf(limited).StartImport(ctx, d.org, scope)
	d.must(err)
	accepts("[{1 stored}]", "b", 1)
	_, err = send(limited, "outside", 1)
	d.refuses(err, http.StatusNotFound, `"outside" not found`)
	d.api.Call(http.MethodPatch, path+"/groups/hall/devices", keepmq.GroupChange{Remove: []keepmq.DeviceName{b}}, nil)
	_, err = send(limited, "b", 2)
	d.refuses(err, http.StatusNotFound, `"b" not found`)
	d.api.Call(http.MethodDelete, path+"/apps/"+limited.Key, nil, nil)
	_, err = send(limited, "a", 5)
	d.refuses(err, http.StatusUnauthorized, "")
}

// Neither a file nor the route for one channel loses a reading without saying so.
func TestImportReportsWhatTheStoreLeavesOut(t *testing.T) {
	d := newFleetDesk(t)
	path := "/orgs/" + d.org + "/readings"
	crowd := keepmq.ReadingImport{Device: "sensor-1", Channel: "crowd"}
	file := "time,device,file\n"
	for i := range 1030 {
		crowd.Times, crowd.Values = append(crowd.Times, 1_700_000_000_000), append(crowd.Values, float64(i))
		file += fmt.Sprintf("1700000000,sensor-1,%d\n", i)
	}
	if err := d.api.Do(http.MethodPost, path, crowd, nil); !regexp.MustCompile(`409.*6 of 1030 imported readings were left out`).MatchString(fmt.Sprint(err)) {
		t.Errorf("too many values at one time: %v", err)
	}
	d.keepmq(`(?s)Skipped 6 readings \(line 1026, line 1027, line 1028\).*Readings +1030 +1024 +0 +6`, "history", "import", d.file("crowd.csv", file))

	old := keepmq.ReadingImport{Device: "sensor-1", Channel: "old", Times: []int64{1_700_000_000_000}, Values: []float64{1}}
	d.api.Call(http.MethodPost, path, old, nil)
	d.keepmq("7 days", "history", "set", "--raw-days", "7")
	d.api.Call(http.MethodPost, path, old, nil) // repeating a request still succeeds
	d.await("the owner is told", func() bool { return strings.Contains(d.alert(d.org, "history.input"), "only aggregates are left") })

	d.keepmq("", "limit", "set", "org.history_bytes=1024")
	file = "time,device,full\n"
	for i := range int64(30_000) {
		file += fmt.Sprintf("%d,sensor-1,%d\n", time.Now().Unix()-i, i*i)
	}
	d.keepmq(`(?s)Skipped \d+ readings .*org.history_bytes.*Readings +30000 .*no room for all readings`, "history", "import", d.file("full.csv", file))
}
