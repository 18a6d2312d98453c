package operations

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// aPrometheus starts one with the configuration that operators begin with, which
// is changed where it says that they change it, and returns its address.
func aPrometheus(t *testing.T, s *server.Server, token string) string {
	t.Helper()
	program := testtool.Path(t, "prometheus")
	from, dir := filepath.Join("..", "..", "..", "deploy", "prometheus"), t.TempDir()
	conf, err := os.ReadFile(filepath.Join(from, "prometheus.yml"))
	must(t, err)
	rules, err := os.ReadFile(filepath.Join(from, "keepmq-alerts.yml"))
	must(t, err)
	u, err := url.Parse(s.ConsoleURL)
	must(t, err)
	text := strings.NewReplacer("mq.example.com:8443", "localhost:"+u.Port(), "keepmq-ca.pem #", s.CAFile+" #", "scrape_configs:", "global: {scrape_interval: 1s, evaluation_interval: 1s}\nscrape_configs:").Replace(string(conf))
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(text), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "keepmq-alerts.yml"), rules, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "keepmq.token"), []byte(token), 0o600))
	address := freeAddress(t)
	cmd := exec.Command(program, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+address)
	cmd.Dir = dir
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if out, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%s %v", out, err)
		}
	})
	return "http://" + address
}

// ask reads JSON from a Prometheus into out.
func ask(t *testing.T, from string, out any) bool {
	t.Helper()
	res, err := http.Get(from)
	if err != nil {
		return false // it starts
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK && json.NewDecoder(res.Body).Decode(out) == nil
}

// Prometheus reads the metrics and understands the rules; what the dashboard shows
// is there.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api := s.SignIn()
	var m struct{ Token string }
	api.Call(http.MethodPost, "/monitors", map[string]string{"name": "prometheus"}, &m)
	at := aPrometheus(t, s, m.Token)

	query := func(expr string) (series []any) {
		var out struct{ Data struct{ Result []any } }
		if !ask(t, at+"/api/v1/query?query="+url.QueryEscape(expr), &out) {
			return nil
		}
		return out.Data.Result
	}
	eventually(t, "Prometheus has read the metrics", func() bool { return len(query(`up{job="keepmq"} == 1`)) == 1 })

	var rules struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError, State string }
			}
		}
	}
	eventually(t, "Prometheus has looked at the rules", func() bool {
		return ask(t, at+"/api/v1/rules", &rules) && len(rules.Data.Groups) == 1 && !strings.Contains(mustJSON(t, rules), `"unknown"`)
	})
	for _, r := range rules.Data.Groups[0].Rules {
		if r.Health != "ok" || r.State != "inactive" {
			t.Errorf("rule %s: %s %s %s", r.Name, r.Health, r.State, r.LastError)
		}
	}
	board, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", "grafana", "keepmq.json"))
	must(t, err)
	alerts, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", "prometheus", "keepmq-alerts.yml"))
	must(t, err)
	names := regexp.MustCompile(`\b(keepmq|process)_[a-z_]+`).FindAllString(string(board)+string(alerts), -1)
	if len(names) < 30 {
		t.Fatalf("the dashboard and the rules name %d metrics", len(names))
	}
	for _, name := range names {
		if len(query(name)) == 0 && name != "keepmq_standby_lag_seconds" { // this server has no standby
			t.Errorf("there is no metric %s", name)
		}
	}
}

func mustJSON(t *testing.T, v any) string {
	t.Helper()
	out, err := json.Marshal(v)
	must(t, err)
	return string(out)
}

// The metrics of the installation are for its operator; an organisation sees its own.
func TestMetricsAreNotForEverybody(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api := s.SignIn()
	var m struct{ Token string }
	api.Call(http.MethodPost, "/monitors", map[string]string{"name": "prometheus"}, &m)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.TLS()}, Timeout: time.Minute}
	t.Cleanup(client.CloseIdleConnections)
	read := func(set func(*http.Request)) (status int, text string) {
		t.Helper()
		r, err := http.NewRequest(http.MethodGet, strings.TrimSuffix(s.ConsoleURL, "/")+"/metrics", nil)
		must(t, err)
		set(r)
		res, err := client.Do(r)
		must(t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		must(t, err)
		return res.StatusCode, string(body)
	}
	monitor := func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+m.Token) }
	if status, text := read(monitor); status != http.StatusOK || !strings.Contains(text, "\nkeepmq_clients 0\n") || !strings.Contains(text, `keepmq_api_request_duration_seconds_count{code="201",method="post"}`) {
		t.Errorf("a monitor is told %d %s", status, text)
	}
	_, all := read(monitor)
	doc, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "metrics.md"))
	must(t, err)
	for _, m := range regexp.MustCompile(`# TYPE (keepmq_\w+)`).FindAllStringSubmatch(all, -1) {
		if !strings.Contains(string(doc), "`"+m[1]+"`") {
			t.Errorf("docs/reference/metrics.md lacks %s; add it to TestReference in internal/server/node", m[1])
		}
	}
	status, text := read(func(r *http.Request) { r.SetBasicAuth(s.Application.Key, s.Application.Token) })
	if status != http.StatusOK || !strings.Contains(text, `keepmq_org_usage{limit="org.connections"} 0`) || strings.Contains(text, "keepmq_clients") {
		t.Errorf("an organisation is told %d %s", status, text)
	}
	for who, set := range map[string]func(*http.Request){
		"nobody":        func(*http.Request) {},
		"a wrong token": func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+m.Token[1:]) },
		"a wrong key":   func(r *http.Request) { r.SetBasicAuth(s.Application.Key, m.Token) },
		"a device":      func(r *http.Request) { r.SetBasicAuth("use-token-auth", s.Device.Token) },
	} {
		if status, text := read(set); status != http.StatusUnauthorized || strings.Contains(text, "keepmq_") {
			t.Errorf("%s is told %d %s", who, status, text)
		}
	}
	api.Call(http.MethodDelete, "/monitors/prometheus", nil, nil)
	if status, _ := read(monitor); status != http.StatusUnauthorized {
		t.Errorf("a deleted monitor is told %d", status)
	}
}
