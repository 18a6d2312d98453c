package broker

import (
	"encoding/base64"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// await begins the request of device d for its next command.
func (w *world) await(body string) *client {
	w.t.Helper()
	const key = "use-token-auth"
	w.dir.add(testOrg, key, func(s *auth.Spec) { s.Rewrites = []auth.Rewrite{{Client: "iot-2/", Org: "iot-2/type/t/id/d/"}} })
	w.dir.quietly(key, func(u *user) { u.password = "token" })
	w.dir.mu.Lock()
	w.dir.users[key] = w.dir.users[string(testOrg)+"/"+key]
	w.dir.mu.Unlock()
	c := newClient(w.t, w.dial(nil), mqtt.V5)
	c.raw([]byte("POST /api/v0002/device/types/t/devices/d/commands/+/request HTTP/1.1\r\nHost: x\r\n" +
		"Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("d-"+string(testOrg)+"-t-d:token")) + "\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n\r\n" + body))
	return c
}

// A device that waits for a command over HTTP gets it when it comes, nothing when it
// has waited long enough, and is refused when it may not any more.
func TestAwait(t *testing.T) {
	for name, x := range map[string]struct {
		happens func(w *world)
		after   time.Duration
		want    string
	}{
		"command": {func(w *world) { w.connect(mqtt.V5, "sender", nil).publish("iot-2/type/t/id/d/cmd/c/fmt/json", "1") }, 0, "HTTP/1.1 200 OK"},
		"nothing": {func(*world) {}, time.Minute, "HTTP/1.1 204 No Content"},
		"refused": {func(w *world) {
			w.dir.set(testOrg, "use-token-auth", func(u *user) { u.refused = errs.E(errs.Denied, "disabled") })
		}, lookAgain, "HTTP/1.1 403 Forbidden"},
		"shutdown": {func(w *world) { w.b.stopWatch() }, 0, "HTTP/1.1 503 Service Unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, nil, func(t *testing.T, w *world) {
				c := w.await(`{"waitTimeSecs":60}`)
				synctest.Wait()
				begun := time.Now()
				x.happens(w)
				if line := c.status(); !strings.HasPrefix(line, x.want) {
					t.Errorf("answer %q, want %q", line, x.want)
				}
				if waited := time.Since(begun); waited > x.after+lookAgain {
					t.Errorf("it has waited %v", waited)
				}
			})
		})
	}
}
