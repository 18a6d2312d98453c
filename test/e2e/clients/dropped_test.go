package clients

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
)

// Zigbee2MQTT's list of devices outgrows the default limit (zigbee2mqtt 13030 and 23771, emqx 12527, MQTT.js 1005).
// The alert's own command makes it pass.
func TestAlertHasTheRemedyForALargeMessage(t *testing.T) {
	f := newLoginFleet(t)
	list := f.file(strings.Repeat("x", 3<<20))
	send := []string{"-q", "1", "-r", "-t", "site/z2m/bridge/devices", "-f", list}
	f.pub(t, pump("z2m"), send...)
	f.shows("alert list --json", `fleet:z2m.*site/z2m/bridge/devices.*keepmq limit set`)
	remedy := regexp.MustCompile(`keepmq (limit set [\w.= -]+\d)`).FindStringSubmatch(f.keepmq("alert", "list", "--json"))
	f.keepmq(strings.Fields(remedy[1])...)
	f.mustPub(t, pump("z2m"), send...)
	f.shows("retained list", "site/z2m/bridge/devices")
}

func TestWillAtAChangeOfTheLoginService(t *testing.T) {
	f := newLoginFleet(t)
	f.service.Answer(logintest.Allow)
	options := f.pahoOptions("tls", pump("p1")).SetAutoReconnect(false).SetWill("site/p1/online", "no", 1, true)
	f.paho311(t, options)
	f.keepmq("login-service", "set", "fleet", "--method", http.MethodPut)
	f.shows("retained list", "site/p1/online")
}
