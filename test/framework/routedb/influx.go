package routedb

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// The credentials of InfluxDB's administrator.
const (
	InfluxUser     = "admin"
	InfluxPassword = "not-a-secret"
)

const influxSettings = `reporting-disabled = true
reporting-enabled = false
bind-address = "%[3]s"
[meta]
dir = "%[1]s/meta"
[data]
dir = "%[1]s/data"
wal-dir = "%[1]s/wal"
[monitor]
store-enabled = false
[http]
bind-address = "%[2]s"
auth-enabled = true
log-enabled = false
max-body-size = 100000
https-enabled = true
https-certificate = "%[1]s/server.pem"
`

// An Influx is a running InfluxDB with the certificate of Keys.
type Influx struct {
	Address string
	Client  *http.Client // trusts that certificate
}

// StartInflux returns an InfluxDB without databases that ends with the test.
func StartInflux(t *testing.T) Influx {
	t.Helper()
	program, folder := testtool.Path(t, "influxd"), t.TempDir()
	s := Influx{Address: fmt.Sprint("127.0.0.1:", server.FreePort(t)), Client: &http.Client{Transport: &http.Transport{TLSClientConfig: ClientTLS()}}}
	files := map[string]string{
		"server.pem":    Keys().Certificate + Keys().Key,
		"influxdb.conf": fmt.Sprintf(influxSettings, folder, s.Address, fmt.Sprint("127.0.0.1:", server.FreePort(t))),
	}
	for name, text := range files {
		require.OK(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
	}
	Serve(t, exec.Command(program, "run", "-config", filepath.Join(folder, "influxdb.conf")), func(ctx context.Context) error {
		_, err := s.Query(ctx, "", "CREATE USER "+InfluxUser+" WITH PASSWORD '"+InfluxPassword+"' WITH ALL PRIVILEGES")
		return err
	})
	return s
}

// Query returns the rows of a statement, with numbers as they are written.
func (s Influx) Query(ctx context.Context, database, statement string) ([][]any, error) {
	form := url.Values{"q": {statement}, "db": {database}, "epoch": {"ns"}, "u": {InfluxUser}, "p": {InfluxPassword}}
	response, err := s.Client.Do(require.Value(http.NewRequestWithContext(ctx, http.MethodPost, "https://"+s.Address+"/query?"+form.Encode(), http.NoBody)))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // read only
	var answer struct {
		Results []struct {
			Error  string
			Series []struct{ Values [][]any }
		}
	}
	decoder := json.NewDecoder(response.Body)
	decoder.UseNumber()
	if err := decoder.Decode(&answer); err != nil || len(answer.Results) != 1 || answer.Results[0].Error != "" {
		return nil, fmt.Errorf("%s: %s, %+v, %v", statement, response.Status, answer, err) //nolint:errorlint // it may be nil
	}
	var rows [][]any
	for _, series := range answer.Results[0].Series {
		rows = append(rows, series.Values...)
	}
	return rows, nil
}
