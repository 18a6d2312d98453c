package edge

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

const password = "a long enough password"

// page signs in to the agent's local page, and returns a function that gets its status.
func (s *site) page(agent *process) func() string {
	address := agent.says(`local page.* url=(\S+)`)
	cert, err := os.ReadFile(s.home + "/edge-data/page.pem")
	require.OK(s, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	jar, _ := cookiejar.New(nil)
	web := http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	body := func(res *http.Response, err error) string {
		require.OK(s, err)
		defer res.Body.Close()
		b, _ := io.ReadAll(res.Body)
		return string(b)
	}
	s.await("HTTP request to an HTTPS server", func() string { return body(web.Get(strings.Replace(address, "https", "http", 1))) })
	body(web.PostForm(address+"/sign-in", url.Values{"password": {password}}))
	return func() string { return body(web.Get(address + "/status")) }
}

func TestOutage(t *testing.T) {
	s := newSite(t)
	s.keepmq("limit", "preset", "installation").ends(0)
	agent := s.agent()
	s.configure("host: false\nsources: [{name: meter, address: 'modbus://%s', unit: 11, interval: 100ms, timeout: 1m, points: [{name: n, holding: 0}]}]", s.machines().TCP).ends(0)
	subscriber := s.keepmq("sub", "iot-2/type/sensor/id/pump-7/evt/meter/fmt/json", "--qos", "1")
	subscriber.says(`"n":`)
	s.web.pull()
	s.mqtt.pull()
	agent.says("uplink: not connected")
	agent.kill()

	// It starts without the server, and the page shows that.
	s.agent("--page", "127.0.0.1:0").ends(1, "the local page needs a password")
	s.keepmqEdge(password, "password").ends(0)
	agent = s.agent("--page", "127.0.0.1:0")
	page, newest := s.page(agent), 0
	number := func(pattern string) int { n, _ := strconv.Atoi(s.await(pattern, page)); return n }
	before := number(`"connected":false.*"waiting":(\d+)`)
	s.await("true", func() string {
		newest = number(`"meter.n","value":"(\d+)"`)
		return fmt.Sprint(number(`"waiting":(\d+)`) > before+65)
	})
	agent.kill()
	s.web.plug()
	s.mqtt.plug()
	s.agent()

	// Each kill may cost what was read but not yet synced. Nothing else is missing.
	s.await("^true", func() string {
		history, holes, widest := s.recorded("meter.n", newest), 0, 0.0
		for i := range history[1:] {
			if step := history[i+1] - history[i]; step != 1 {
				holes, widest = holes+1, max(widest, step)
			}
		}
		return fmt.Sprint(holes <= 2 && widest < 30, history)
	})
	subscriber.says(fmt.Sprintf(`"n":%d,`, newest-30))
	heard := regexp.MustCompile(`"n":\d+`).FindAllString(subscriber.output(), -1)
	old := slices.Index(heard, fmt.Sprint(`"n":`, newest-30))
	overtaken := slices.ContainsFunc(heard[:old], func(x string) bool { n, _ := strconv.Atoi(x[4:]); return n > newest-30 })
	if !overtaken || len(slices.Compact(slices.Sorted(slices.Values(heard)))) != len(heard) {
		t.Errorf("the subscriber got %v", heard)
	}
}

func TestTheOwnerSeesTheGap(t *testing.T) {
	s := newSite(t)
	s.keepmq("limit", "preset", "installation").ends(0)
	agent := s.agent("--spool", "1")
	name := strings.Repeat("r", 60)
	s.configure("host: false\nsources: [{name: m, address: 'modbus://%s', unit: 12, interval: 200ms, timeout: 1m, points: [{name: %s, holding: 0, count: 1000}]}]", s.machines().TCP, name).ends(0)
	s.recorded("m."+name+"_999", 1)
	s.mqtt.pull()
	agent.says("dropped the oldest readings")
	s.shows(s.org+"/alerts", `readings from \S+ to \S+ are lost: spool full`)
	agent.kill()
	s.mqtt.plug()
	s.agent("--spool", "1")
	s.keepmq("edge", "status", "pump-7").ends(0, `Gap: .* to .*, \d+ readings lost: spool full`)
}
