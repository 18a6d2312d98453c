package formats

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

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// Commit f921f4f wrote this folder, a backup of it, and its answers to some queries. The
// history has readings, minutes, hours and days, a journal, and an active alarm.
func TestFormat4History(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format4-history")
	hasOldHistory(d)
	hasOldHistory(d) // as the first start has left it
	restore(d)
	hasOldHistory(d)
}

func hasOldHistory(d *fixture.Installation) {
	saved := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join(d.Home, name))
		require.OK(d.T, err)
		return b
	}
	key, token, _ := strings.Cut(strings.TrimSpace(string(saved("apikey"))), ":")
	d.Start()
	defer d.Server.Kill()
	transport := &http.Transport{TLSClientConfig: d.TLS}
	defer transport.CloseIdleConnections()
	get := func(path string) []byte {
		address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort, "/api/v1/orgs/plain1/", path)
		r, err := http.NewRequestWithContext(d.T.Context(), http.MethodGet, address, nil)
		require.OK(d.T, err)
		r.SetBasicAuth(key, token)
		answer, err := transport.RoundTrip(r)
		require.OK(d.T, err)
		defer answer.Body.Close()
		b, err := io.ReadAll(answer.Body)
		require.OK(d.T, err)
		if answer.StatusCode != http.StatusOK {
			d.T.Fatalf("%s: %s", path, b)
		}
		return b
	}

	const period = "?since=1971-01-01T00:00:00Z&until=2100-01-01T00:00:00Z"
	if got := get("readings/export" + period); !bytes.Equal(got, saved("readings.csv")) {
		d.T.Errorf("the export differs: %.200s", got)
	}
	for file, step := range map[string]string{"minutes.json": "60", "days.json": "86400"} {
		var got, want struct{ Items []any }
		require.OK(d.T, json.Unmarshal(get("readings"+period+"&device=hall&channel=celsius&average=readings&step="+step), &got))
		require.OK(d.T, json.Unmarshal(saved(file), &want))
		if len(want.Items) == 0 || !reflect.DeepEqual(got, want) {
			d.T.Errorf("%s: %d aggregates, want %d, or they differ", file, len(got.Items), len(want.Items))
		}
	}
	var alarms struct {
		Items []struct{ Rule, State string }
	}
	require.OK(d.T, json.Unmarshal(get("alarms"), &alarms))
	if got := fmt.Sprint(alarms.Items); got != "[{Warm active}]" {
		d.T.Errorf("alarms: %s", got)
	}
}
