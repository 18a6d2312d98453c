package crash

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/server"
)

// Commit f921f4f wrote this folder, a backup of it, and its answers to some queries. The
// history has readings, minutes, hours and days, a journal, and an active alarm.
func TestFormat4History(t *testing.T) {
	home := t.TempDir()
	run(t, "tar", "--no-same-owner", "-xzf", "testdata/format4-history.tar.gz", "-C", home)
	d := &desk{world: &world{t: t, dir: filepath.Join(home, "data")}, home: home}
	d.hasOldHistory()
	d.hasOldHistory() // as the first start has left it
	d.dir += "-restored"
	run(t, server.Program(t), "restore", "--from", home+"/backup", "--identity", home+"/key.txt", "--data", d.dir)
	d.hasOldHistory()
}

func (d *desk) hasOldHistory() {
	saved := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join(d.home, name))
		d.must(err)
		return b
	}
	key, token, _ := strings.Cut(strings.TrimSpace(string(saved("apikey"))), ":")
	d.start()
	defer d.s.Kill()
	transport := &http.Transport{TLSClientConfig: d.tls}
	defer transport.CloseIdleConnections()
	get := func(path string) []byte {
		r, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, fmt.Sprint("https://localhost:", d.s.HTTPSPort, "/api/v1/orgs/plain1/", path), nil)
		d.must(err)
		r.SetBasicAuth(key, token)
		answer, err := transport.RoundTrip(r)
		d.must(err)
		defer answer.Body.Close()
		b, err := io.ReadAll(answer.Body)
		d.must(err)
		if answer.StatusCode != http.StatusOK {
			d.t.Fatalf("%s: %s", path, b)
		}
		return b
	}

	const period = "?since=1971-01-01T00:00:00Z&until=2100-01-01T00:00:00Z"
	if got := get("readings/export" + period); !bytes.Equal(got, saved("readings.csv")) {
		d.t.Errorf("the export differs: %.200s", got)
	}
	for file, step := range map[string]string{"minutes.json": "60", "days.json": "86400"} {
		var got, want struct{ Items []any }
		d.must(json.Unmarshal(get("readings"+period+"&device=hall&channel=celsius&step="+step), &got))
		d.must(json.Unmarshal(saved(file), &want))
		if len(want.Items) == 0 || !reflect.DeepEqual(got, want) {
			d.t.Errorf("%s: %d aggregates, want %d, or they differ", file, len(got.Items), len(want.Items))
		}
	}
	var alarms struct {
		Items []struct{ Rule, State string }
	}
	d.must(json.Unmarshal(get("alarms"), &alarms))
	if got := fmt.Sprint(alarms.Items); got != "[{Warm active}]" {
		d.t.Errorf("alarms: %s", got)
	}
}
