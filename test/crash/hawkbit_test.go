package crash

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
)

// A hawkBitDevice speaks hawkBit's Direct Device Integration API.
type hawkBitDevice struct {
	*desk
	name, token string
}

func (h hawkBitDevice) base() string { return "/hawkbit/" + h.org + "/controller/v1/" + h.name }

// calls checks that the answer starts with want, and returns its body.
func (h hawkBitDevice) calls(want, method, path, body string) string {
	h.t.Helper()
	got := h.answer(method, path, body, "Authorization", "TargetToken "+h.token)
	if !strings.HasPrefix(got, want) {
		h.t.Fatalf("%s %s: %.300q, want %q", method, path, got, want)
	}
	return got[len("200 "):]
}

// links returns the paths of the links in the answer to a GET.
func (h hawkBitDevice) links(path string) map[string]string {
	h.t.Helper()
	var answer struct {
		Links map[string]struct{ Href string } `json:"_links"`
	}
	h.must(json.Unmarshal([]byte(h.calls("200", http.MethodGet, path, "")), &answer))
	paths := map[string]string{}
	for name, link := range answer.Links {
		address, err := url.Parse(link.Href)
		h.must(err)
		paths[name] = address.Path
	}
	return paths
}

func (h hawkBitDevice) poll() map[string]string { return h.links(h.base()) }

// awaits polls until there is a link, and returns its path.
func (h hawkBitDevice) awaits(link string) (path string) {
	h.t.Helper()
	h.await("there is a link "+link, func() bool {
		path = h.poll()[link]
		return path != ""
	})
	return path
}

func (h hawkBitDevice) closes(action, finished, detail string) {
	h.t.Helper()
	feedback := fmt.Sprintf(`{"status":{"execution":"closed","result":{"finished":%q},"details":[%q]}}`, finished, detail)
	h.calls("200", http.MethodPost, action+"/feedback", feedback)
}

func newHawkBitDesk(t *testing.T, name string, image []byte) (*desk, hawkBitDevice) {
	t.Helper()
	d := newFleetDesk(t)
	d.api.Push(d.org, name, "1", []byte("old image"))
	d.api.Push(d.org, name, "2", image)
	return d, hawkBitDevice{d, "sensor:sensor-1", d.welcome.Device.Token}
}

func TestHawkBitCancelConfirmAndInstalled(t *testing.T) {
	t.Parallel()
	d, device := newHawkBitDesk(t, "app.bin", []byte("new image"))
	var other struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices", map[string]string{"type": "sensor", "id": "two"}, &other)
	neighbour := hawkBitDevice{d, "sensor:two", other.Token}
	file := device.base() + "/softwaremodules/app.bin/artifacts/2"
	const start = "rollout start app.bin@2 --device sensor:sensor-1 --soak 0s --fallback 1"

	d.typed(start, "running")
	action := path.Base(device.awaits("deploymentBase"))
	d.typed("rollout cancel", "cancelled")
	cancel := device.awaits("cancelAction")
	device.calls(fmt.Sprintf(`200 {"cancelAction":{"stopId":%q},"id":%[1]q}`, action), http.MethodGet, cancel, "")
	device.calls("403", http.MethodGet, file, "")
	neighbour.calls("404", http.MethodGet, neighbour.base()+"/cancelAction/"+action, "")
	neighbour.calls("401", http.MethodGet, cancel, "")
	device.closes(cancel, "success", "cancellation acknowledged.")
	if links := device.poll(); len(links) > 0 {
		t.Errorf("after the cancellation: %v", links)
	}

	d.typed(start+" --confirm", "to confirm")
	question := device.awaits("confirmationBase")
	device.calls(`200 {"confirmation":{"chunks"`, http.MethodGet, question, "")
	device.calls("400", http.MethodPost, question+"/feedback", `{"confirmation":"maybe"}`)
	device.calls("200", http.MethodPost, question+"/feedback", `{"confirmation":"denied","details":["in use"]}`)
	d.typed("rollout devices --state problems", "waiting .*declined the update: in use")
	device.calls("403", http.MethodGet, file, "")
	device.calls("200", http.MethodPost, device.links(device.base() + "/confirmationBase")["activateAutoConfirm"], `{"initiator":"owner"}`)
	d.s.Kill()
	d.start()
	if got := device.calls("200", http.MethodGet, device.base()+"/confirmationBase", ""); !strings.Contains(got, `"active":true,"initiator":"owner"`) {
		t.Error(got)
	}

	deployment := device.awaits("deploymentBase")
	if got := device.calls("200", http.MethodGet, deployment, ""); !strings.Contains(got, `"part":"bApp"`) || len(got) >= 1100 { // Zephyr's buffer
		t.Error(got)
	}
	device.calls("200 new image", http.MethodGet, file, "")
	device.closes(deployment, "success", "")
	d.awaitRollout("done")
	device.calls(`200 {"deployment":{"chunks"`, http.MethodGet, device.poll()["installedBase"], "")
	device.calls("200 new image", http.MethodGet, file, "")
	d.typed("audit list", "rollout.auto_confirm")

	device.calls("200", http.MethodPost, device.base()+"/confirmationBase/deactivateAutoConfirm", "")
	device.calls("404", http.MethodPut, device.base()+"/installedBase", `{"name":"other","version":"1"}`)
	device.calls("200", http.MethodPut, device.base()+"/installedBase", `{"name":"app.bin","version":"1"}`)
	d.typed("device show sensor sensor-1", `Runs: +app\.bin@1`)
	device.calls("200", http.MethodPost, device.awaits("confirmationBase")+"/feedback", `{"confirmation":"confirmed"}`)
	device.awaits("deploymentBase")
}

// stallsDownloading reads a third of a file through a small window, and then no more.
func (h hawkBitDevice) stallsDownloading(file string, size int64) {
	h.t.Helper()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		h.t.Cleanup(func() { c.Close() })
		trust := h.s.TLS()
		trust.ServerName = "localhost"
		return tls.Client(c, trust), c.(*net.TCPConn).SetReadBuffer(16 << 10)
	}
	r, err := http.NewRequestWithContext(h.t.Context(), http.MethodGet, fmt.Sprint("https://localhost:", h.s.HTTPSPort, file), nil)
	h.must(err)
	r.Header.Set("Authorization", "TargetToken "+h.token)
	answer, err := (&http.Transport{DialTLSContext: dial}).RoundTrip(r) //nolint:bodyclose // it stays open until the test ends
	h.must(err)
	_, err = io.CopyN(io.Discard, answer.Body, size/3)
	h.must(err)
}

// The file fits into the server's socket buffer, so writing it proves nothing.
func TestDownloadThatNeverArrives(t *testing.T) {
	t.Parallel()
	const size = 600_000
	d, device := newHawkBitDesk(t, "firmware", make([]byte, size))
	file := device.base() + "/softwaremodules/firmware/artifacts/2"
	d.typed("rollout start firmware@2 --device sensor:sensor-1 --soak 0s --fallback 1", "running")
	action := device.awaits("deploymentBase")
	device.stallsDownloading(file, size)
	d.s.Kill()
	d.start()
	device.closes(action, "failure", "the connection was closed")
	d.typed("rollout status", `(?s)running.*updating +the connection was closed \(it tries again after the server's restart\)`)

	action = device.awaits("deploymentBase")
	device.stallsDownloading(file, size)
	device.closes(action, "success", "")
	d.typed("rollout status", `(?s)running.*updating +reported a success without downloading the file \(try 1 of 5\)`)
	var log struct{ Items []keepmq.Download }
	d.api.Call(http.MethodGet, "/orgs/"+d.org+"/artifact-downloads", nil, &log)
	if len(log.Items) != 2 || log.Items[0].Complete || log.Items[1].Complete {
		t.Errorf("the log: %+v", log.Items)
	}

	action = device.awaits("deploymentBase")
	device.calls("200", http.MethodGet, file, "")
	device.closes(action, "success", "")
	d.awaitRollout("done")
}
