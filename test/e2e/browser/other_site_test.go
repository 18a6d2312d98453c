package browser

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A page that the server has nothing to do with opens WebSockets to the MQTT port, in a browser
// that has never been there.
func TestPageOfAnotherSite(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("../clients/node_modules/paho-mqtt"); err != nil {
		testtool.Missing(t, "paho-mqtt")
	}
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	for name, command := range map[string]func(*testing.T, *server.Server, *httptest.Server) *exec.Cmd{"Chromium": chromium, "Firefox": firefox} {
		t.Run(name, func(t *testing.T) {
			results := make(chan map[string]string, 1)
			site := httptest.NewServer(otherSite(t, s, results))
			t.Cleanup(site.Close)
			ended := launch(t, command(t, s, site))
			select {
			case got := <-results:
				if want := map[string]string{"MQTT.js, 3.1.1": "ok", "MQTT.js, 5": "ok", "Paho": "ok"}; !maps.Equal(got, want) {
					t.Errorf("got %q", got)
				}
			case <-ended:
				t.Error("the browser has ended")
			case <-time.After(3 * time.Minute):
				t.Error("the page reports nothing")
			}
		})
	}
}

// otherSite serves the page and its libraries, and passes on what the page reports.
func otherSite(t *testing.T, s *server.Server, results chan<- map[string]string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /page", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, "other_site.html") })
	mux.Handle("GET /modules/", http.StripPrefix("/modules/", http.FileServer(http.Dir("../clients/node_modules"))))
	mux.HandleFunc("GET /params", func(w http.ResponseWriter, _ *http.Request) {
		err := json.NewEncoder(w).Encode(map[string]string{
			"broker": fmt.Sprint("wss://localhost:", s.MQTTPort), "org": s.Org, "key": s.Application.Key, "token": s.Application.Token,
			"topic": fmt.Sprintf("iot-2/type/%s/id/%s/cmd/NAME/fmt/text", s.Device.Type, s.Device.ID),
		})
		if err != nil {
			t.Error(err)
		}
	})
	mux.HandleFunc("POST /results", func(_ http.ResponseWriter, r *http.Request) {
		var got map[string]string
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
			t.Error(err)
		}
		results <- got
	})
	return mux
}

// launch runs a browser and its child processes until the test ends. The channel is closed if it ends earlier.
func launch(t *testing.T, cmd *exec.Cmd) <-chan struct{} {
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.Env = append(os.Environ(), "HOME="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second
	require.OK(t, cmd.Start())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // it is killed
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have ended
		<-ended
		if t.Failed() {
			t.Logf("the browser said:\n%s", &output)
		}
	})
	return ended
}

func chromium(t *testing.T, _ *server.Server, site *httptest.Server) *exec.Cmd {
	args := []string{
		"--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking", "--ignore-certificate-errors", "--enable-logging=stderr",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",
		"--user-data-dir=" + t.TempDir(), "--no-sandbox", site.URL + "/page",
	}
	return exec.Command(testtool.Path(t, "chromium-headless-shell"), args...)
}

// firefox skips the test unless Firefox is there, which scripts/setup-test leaves out for its size.
func firefox(t *testing.T, s *server.Server, site *httptest.Server) *exec.Cmd {
	program := testtool.Find("firefox-esr")
	if program == "" {
		t.Skip("firefox-esr is missing; scripts/unpack-debian firefox-esr fetches it")
	}
	nc, err := tls.Dial("tcp", fmt.Sprint("localhost:", s.MQTTPort), s.TLS())
	require.OK(t, err)
	defer nc.Close()
	fingerprint := strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(nc.ConnectionState().PeerCertificates[0].Raw)), " ", ":")

	profile := t.TempDir()
	for name, text := range map[string]string{
		// The exception that a person would add for the server's certificate.
		"cert_override.txt": fmt.Sprintf("localhost:%d:\tOID.2.16.840.1.101.3.4.2.1\t%s\t\n", s.MQTTPort, fingerprint),
		// What Firefox itself wants from other hosts goes to the site as a proxy, which has none of it.
		"user.js": fmt.Sprintf(`user_pref("network.proxy.type", 1);
user_pref("network.proxy.http", "127.0.0.1");
user_pref("network.proxy.http_port", %[1]d);
user_pref("network.proxy.ssl", "127.0.0.1");
user_pref("network.proxy.ssl_port", %[1]d);
user_pref("network.proxy.failover_direct", false);
user_pref("network.proxy.allow_bypass", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.trr.mode", 5);
`, site.Listener.Addr().(*net.TCPAddr).Port),
	} {
		require.OK(t, os.WriteFile(filepath.Join(profile, name), []byte(text), 0o600))
	}
	return exec.Command(program, "--headless", "--no-remote", "--profile", profile, site.URL+"/page")
}
