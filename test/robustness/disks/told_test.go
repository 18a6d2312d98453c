package disks

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func (f *freezer) doctorSays(pattern string) {
	f.T.Helper()
	const format = "{data: %q, mqtt: {listen: '127.0.0.1:%d'}, https: {listen: '127.0.0.1:%d'}}"
	config := f.File("doctor.yaml", fmt.Sprintf(format, f.Dir, f.Server.MQTTPort, f.Server.HTTPSPort))
	require.Eventually(f.T, time.Minute, "the doctor says "+pattern, func() bool {
		out, _ := f.Command("doctor", "--config", config).CombinedOutput() // a problem is status 1
		return regexp.MustCompile(pattern).Match(out)
	})
}

func (f *freezer) metricsSay(patterns ...string) {
	f.T.Helper()
	var monitor struct{ Token string }
	f.serial++
	f.API.Call(http.MethodPost, "/monitors", map[string]string{"name": fmt.Sprint("m", f.serial)}, &monitor)
	metrics := f.Answer(http.MethodGet, "/metrics", "", "Authorization", "Bearer "+monitor.Token)
	for _, pattern := range patterns {
		if !regexp.MustCompile(`(?m)^` + pattern + `$`).MatchString(metrics) {
			f.T.Errorf("the metrics lack %s", pattern)
		}
	}
}

// Readiness, the metrics, the doctor and the alerts tell one story of a disk that fills up and is freed.
func TestFullDiskIsTold(t *testing.T) {
	t.Parallel()
	mail := mailbox.New(t, mailbox.Options{})
	f := newFreezer(t, "--config", mail.Config(t))
	f.Typed("alert emails ops@example.com", "ops@example.com")
	awaitMail := func(subject string) {
		t.Helper()
		require.Eventually(t, time.Minute, "there is a mail "+subject, func() bool {
			return slices.ContainsFunc(mail.All("ops@example.com"), func(l mailbox.Letter) bool { return strings.Contains(l.Subject, subject) })
		})
	}
	f.doctorSays(`ok +health: the server reports no trouble`)

	free := fixture.Fill(t, f.Dir, 200<<20)
	awaitMail("The server's disk will be full soon")
	f.doctorSays(`warning +health: the disk is nearly full`)
	f.metricsSay(`keepmq_ready 1`, `keepmq_parts_in_trouble{state="warning"} 1`, `keepmq_backup_last_timestamp_seconds 0`)
	if !f.report() {
		t.Error("a reading is refused while there is room")
	}

	filler := filepath.Join(filepath.Dir(f.Dir), "filler")
	require.OK(t, os.Rename(filler, filler+"1"))
	fixture.Fill(t, f.Dir, 100<<20)
	require.Eventually(t, time.Minute, "readings are refused", func() bool { return !f.report() })
	awaitMail("The server's disk is full")
	awaitMail("The server refuses your messages")
	f.Get(`503 .*the disk is full`, "/readyz")
	f.doctorSays(`(?s)problem +health: the disk is full.*is not ready: messages that must be stored are refused`)
	for range 25 {
		f.report()
	}
	f.Typed("explain refusals", "the server's disk is full")
	awaitMail("Your alarms are not being judged")
	f.metricsSay(`keepmq_ready 0`, `keepmq_history_ok 0`, `keepmq_disk_free_bytes (9\.\d+e\+07|1\.0\d+e\+08)`)
	for _, a := range list[alert](f, "/orgs/plain1/alerts") {
		t.Errorf("an organisation that sent nothing and has no rules is told: %+v", a)
	}

	if resolved := list[alert](f, "/orgs/"+f.Org+"/alerts?state=resolved"); len(resolved) > 0 {
		t.Errorf("an all-clear while the disk is full: %+v", resolved)
	}
	require.OK(t, os.Remove(filler+"1"))
	free()
	f.checkRecovery()
	awaitMail("resolved: The server's disk is full")
	for _, rule := range []string{"messages.refused", "alarms.paused"} {
		summary := f.awaitAlert(rule, "resolved").Summary
		if !regexp.MustCompile(`^Since .* UTC, .* It was over by .* UTC\.$`).MatchString(summary) {
			t.Errorf("%s does not show its period: %s", rule, summary)
		}
	}
	f.doctorSays(`ok +health: the server reports no trouble`)
	for _, a := range list[alert](f, "/orgs/"+f.Org+"/alerts") {
		if a.Rule == "server.failed" || a.Rule == "permission.refused" {
			t.Errorf("a full disk has also raised %+v", a)
		}
	}
}

func TestShorterRetentionFreesAFullDisk(t *testing.T) {
	t.Parallel()
	f := newFreezer(t)
	var file strings.Builder
	file.WriteString("time,device,channel,value\n")
	const readings = 300_000
	first := time.Now().Add(-readings * 20 * time.Second)
	for i := range readings {
		at := first.Add(time.Duration(i) * 20 * time.Second).UTC().Format(time.RFC3339)
		fmt.Fprintf(&file, "%s,%s:%s,old,%v\n", at, f.Initial.Device.Type, f.Initial.Device.ID, math.Sin(float64(i)))
	}
	f.Typed("history set --raw-days 90 --yes", "")
	f.Keepmq("", "history", "import", f.File("readings.csv", file.String()))
	f.Server.Stop()
	f.Start()
	f.Typed("history set --raw-days 89 --yes", "") // which writes the readings into blocks
	f.Server.Stop()
	f.Start()
	tables := func() (bytes int64) {
		for _, name := range fixture.Glob(f.Dir, "history", "*.sst") {
			if info, err := os.Stat(name); err == nil { // it may be gone by now
				bytes += info.Size()
			}
		}
		return bytes
	}
	before := tables()
	if before < 1<<20 {
		t.Fatalf("the history's tables have only %d bytes", before)
	}
	fixture.Fill(t, f.Dir, 0)
	f.Typed("history set --raw-days 2 --minute-days 2 --yes", "")
	require.Eventually(t, time.Minute, "the tables have shrunk", func() bool { return tables() < before/4 })
}

func TestHeartbeat(t *testing.T) {
	t.Parallel()
	calls := make(chan string, 100)
	monitor := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { calls <- r.Method + " " + r.RequestURI }))
	t.Cleanup(monitor.Close)
	dir := t.TempDir()
	config := "alerts: {heartbeat_ca: monitor.pem, heartbeat_url: '" + monitor.URL + "/api/push/KEY123?status=up'}"
	for name, text := range map[string]string{"monitor.pem": fixture.CertificateOf(monitor), "keepmq.yaml": config} {
		text = strings.Replace(text, "monitor.pem", filepath.Join(dir, "monitor.pem"), 1)
		require.OK(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	d := fixture.NewFleet(t, "--config", filepath.Join(dir, "keepmq.yaml"))
	select {
	case call := <-calls:
		if call != "GET /api/push/KEY123?status=up" {
			t.Errorf("the monitor got %s", call)
		}
	case <-time.After(time.Minute):
		t.Error("the monitor is not called")
	}
	if strings.Contains(d.Server.Log(), "KEY123") {
		t.Error("the log has the monitor's key")
	}
}

func TestBackupLeavesRoomForMessages(t *testing.T) {
	t.Parallel()
	f := newFreezer(t)
	f.API.Push(f.Org, "firmware", "1", []byte(fixture.Noise(40<<20)))
	place := filepath.Join(filepath.Dir(f.Dir), "backups")
	require.OK(t, os.Mkdir(place, 0o700))
	f.Typed("backup key", "Public key")
	free := fixture.Fill(t, f.Dir, 200<<20)
	f.Keepmq("no room for this backup", "backup", "create", "--to", place)
	if !f.report() || !f.isReady() {
		t.Error("the backup has stopped the readings")
	}
	free()
	f.Typed("backup create", "Warning: +This place is on the disk of the data folder")
}
