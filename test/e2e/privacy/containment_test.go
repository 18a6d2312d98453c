package privacy

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

func TestContainmentStopsWhatWasSetUp(t *testing.T) {
	t.Parallel()
	var stolen, kept atomic.Int64
	receiver := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/thief") {
			stolen.Add(1)
		} else {
			kept.Add(1)
		}
	}))
	defer receiver.Close()
	d := withLocalReceivers(t, receiver)
	owner, thief := newKeyHolder(d, "owner"), newKeyHolder(d, "owner")
	owner.gets("^200", `PUT alert-emails {"emails": ["desk@example.com"]}`)
	_, untouched := owner.forward(receiver.URL + "/lake")
	service, redirected := owner.forward(receiver.URL + "/lake")
	thief.gets("^200", `PUT /api/v0002/s2s/services/`+service+` {"credentials": {"url": "`+receiver.URL+`/thief"}}`)
	_, own := thief.forward(receiver.URL + "/thief")
	states := thief.setUpMore()
	states[redirected], states[own] = enabledThenNot, enabledThenNot
	states[untouched] = [2]string{`"enabled":true`, `"enabled":true`}
	d.Send(`{"n": 1}`)
	d.Await("the thief gets the event twice", func() bool { return stolen.Load() == 2 && kept.Load() == 1 })
	request, support := thief.startReboot(), thief.grantSupport()
	mute := thief.gets("^201", `POST mutes {"device": "sensor:sensor-1", "for_seconds": 3600}`)

	d.Typed("incident open Leak --credential "+thief.Key, "Leak")
	d.Typed("incident contain --yes --lock-only", "Quarantine artifact:firmware@2")
	d.Send(`{"n": 2}`)
	d.Await("the owner's connector goes on", func() bool { return kept.Load() == 2 })
	d.Server.Kill()
	d.Start()
	for path, state := range states {
		owner.gets(state[1], "GET "+path)
	}
	if stolen.Load() != 2 {
		t.Error("the thief got an event after the containment")
	}
	for range states { // the lock has a step, and the untouched connector none
		require.OK(t, d.Command("incident", "undo").Run())
	}
	for path, state := range states {
		owner.gets(state[0], "GET "+path)
	}
	d.Typed("incident contain --yes", "Cancel support-access:"+support)
	owner.gets("^404", "GET mutes/"+mute)
	owner.gets(`"running":0`, "GET requests/"+request)
	owner.gets(`"state":"over"`, "GET support")
}

var enabledThenNot = [2]string{`"enabled":true`, `"enabled":false`}

// forward sends all events to an address. It returns the id of the service and the path of the connector.
func (k keyHolder) forward(address string) (service, connector string) {
	const all = "/api/v0002/historianconnectors"
	service = k.gets("^201", `POST /api/v0002/s2s/services {"name": "s", "type": "webhook", "credentials": {"url": "`+address+`", "token": "t"}}`)
	connector = all + "/" + k.gets("^201", `POST `+all+` {"name": "c", "type": "webhook", "enabled": true, "serviceId": "`+service+`"}`)
	k.gets("^201", `POST `+connector+`/destinations {"name": "d", "type": "webhook"}`)
	k.gets("^201", `POST `+connector+`/forwardingrules {"name": "r", "type": "event", "destinationName": "d", "selector": {"deviceType": "*", "eventId": "*"}}`)
	return service, connector
}

// setUpMore makes one of each other kind that containment disables. It returns their paths, and
// what each shows before and after containment.
func (k keyHolder) setUpMore() map[string][2]string {
	action := "/api/v0002/actions/" + k.gets("^201", watsonAction)
	public, _, err := ed25519.GenerateKey(nil)
	require.OK(k.d.T, err)
	for _, request := range []string{
		signInApp, signInProvider,
		`POST contacts {"name": "spy", "address": "spy@example.com"}`,
		`POST ` + action + `/triggers {"name": "t", "type": "rule", "enabled": true, "configuration": {"ruleId": "*", "logicalInterfaceId": "*"}}`,
		`PUT alert-emails {"emails": ["desk@example.com", "thief@example.com"]}`,
		`POST issuers {"name": "idp", "issuer": "https://localhost:1", "audience": "a", "algorithms": ["EdDSA"],
			"jwks": {"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": "` + base64.RawURLEncoding.EncodeToString(public) + `"}]}}`,
		`PUT edge-fleets/all {"type": "sensor", "text": "sources: []"}`,
		fmt.Sprintf(`PUT artifacts/firmware/2/content?sha256=%x evil`, sha256.Sum256([]byte("evil"))),
	} {
		k.gets("^20", request)
	}
	rollout := "rollouts/" + k.gets("^201", `POST rollouts {"artifact": "firmware@2", "all": true}`)
	disabled := [2]string{`"disabled":false`, `"disabled":true`}
	return map[string][2]string{
		action: enabledThenNot, "sign-in-apps": disabled, "sign-in-providers": disabled,
		"contacts/spy":         {`sends no e-mail`, `"disabled":true`},
		"issuers/idp":          {`"version":3`, `"disabled":true`},
		"alert-emails":         {`thief@`, `\["desk@example.com"\]`},
		"edge-fleets/all":      {`"state":"(checking|running|done)"`, `"state":"paused"`},
		"artifacts/firmware/2": {`"state":"available"`, `"state":"quarantined"`},
		rollout:                {`"state":"running"`, `"state":"(paused|halted)"`},
	}
}

// startReboot asks sensor-1 to restart, which never answers. It returns the request's id.
func (k keyHolder) startReboot() string {
	d := k.d
	device := d.AwaitingCommands()
	manage := `{"reqId": "1", "d": {"supports": {"deviceActions": true}}}`
	device.Write(&mqtt.Publish{Topic: []byte("iotdevice-1/mgmt/manage"), Payload: []byte(manage)})
	var request struct{ ID string }
	d.Await("the device is managed", func() bool {
		in := json.RawMessage(`{"action": "device/reboot", "devices": [{"type": "sensor", "id": "sensor-1"}]}`)
		return d.ClientOf(k.AppWithToken).Do(d.T.Context(), http.MethodPost, "/orgs/"+d.Org+"/requests", in, &request) == nil
	})
	return request.ID
}

// grantSupport lets a second administrator of the server in, and returns the id of that access.
func (k keyHolder) grantSupport() string {
	d := k.d
	var x struct{ ID, Code, Token string }
	d.API.Call(http.MethodPost, "/server/admins", map[string]string{"person": "operator@example.com"}, &x)
	d.API.Call(http.MethodPost, "/sign-in", map[string]string{"code": x.Code}, &x)
	operator := d.ClientOf(k.AppWithToken)
	operator.Key, operator.Token = "", x.Token
	require.OK(d.T, operator.Do(d.T.Context(), http.MethodPost, "/orgs/"+d.Org+"/support", map[string]string{"reason": "help"}, &x))
	k.gets(`"state":"open"`, "POST support/"+x.ID+"/grant {}")
	return x.ID
}

func TestContainmentOfAnAdministrator(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("server admin add ann@example.com --name Ann", `/sign-in/\w+[^$]*--code \w+`)
	d.Typed("server admin remove ann@example.com --yes", "no longer an administrator")
	d.Typed("server admin add thief@example.com", "thief")
	var me, opened, monitor struct{ ID, Token string }
	d.API.Call(http.MethodGet, "/me", nil, &me)
	d.API.Call(http.MethodPost, "/monitors", map[string]string{"name": "thief"}, &monitor)
	d.Get("200", "/metrics", "Authorization", "Bearer "+monitor.Token)
	d.API.Call(http.MethodPost, "/incidents", map[string]string{"title": "Stolen laptop", "credential": "person:" + me.ID}, &opened)
	d.API.Call(http.MethodPost, "/incidents/"+opened.ID+"/contain", struct{}{}, nil)
	d.Typed("server admin list", "thief@example.com +false +disabled")
	d.Get("401", "/metrics", "Authorization", "Bearer "+monitor.Token)
	d.Typed("server admin remove --yes "+me.ID, "last administrator")
}
