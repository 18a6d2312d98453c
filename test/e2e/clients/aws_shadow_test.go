package clients

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
)

// AWS's SDK works unchanged, with a certificate of the fleet's own CA and with one of ours.
func TestAWSShadow(t *testing.T) {
	t.Parallel()
	need(t, "openssl")
	config := filepath.Join(t.TempDir(), "keepmq.yaml")
	require.OK(t, os.WriteFile(config, []byte("https:\n  mqtt: true\n"), 0o600))
	s := start(t, "--config", config)
	newFleet := func(t *testing.T) maker {
		o := s.org(t, "plain")
		o.call(t, http.MethodPost, o.path("/types"), client.NewDeviceType{ID: "pump", Mapping: client.Mapping{AWSShadow: true}}, nil)
		return maker{org: o, dir: t.TempDir()}
	}
	t.Run("own CA, registered at its first connect, on the HTTPS port", func(t *testing.T) {
		t.Parallel()
		m := newFleet(t)
		authority := m.sh(t, `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -subj /CN=Factory -days 2 -out ca.pem 2>/dev/null
			openssl req -new -newkey rsa:2048 -nodes -keyout device.key -subj /CN=pump-7 2>/dev/null |
				openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 7 -days 1 -out device.pem 2>/dev/null
			cat ca.pem`)
		var made struct{ ID string }
		m.call(t, http.MethodPost, m.path("/authorities"),
			map[string]any{"name": "Factory", "certificate": authority, "identity": "common-name", "types": []string{"pump"}, "most": 10}, &made)
		m.call(t, http.MethodPost, m.path("/authorities/"+made.ID+"/vouch"), nil, nil)
		m.followShadow(t, map[string]any{"qos": 0, "at": s.HTTPSPort, "alpn": []string{"x-amzn-mqtt-ca"}})
	})
	t.Run("our certificate", func(t *testing.T) {
		t.Parallel()
		m := newFleet(t)
		m.enrolPump(t)
		m.followShadow(t, map[string]any{"qos": 1})
	})
}

func (m maker) followShadow(t *testing.T, params map[string]any) {
	params["thing"], params["cert"], params["key"] = "pump-7", filepath.Join(m.dir, "device.pem"), filepath.Join(m.dir, "device.key")
	firmware := node(t, m.site, params, "aws-shadow.mjs")
	sees := func(name, want string) {
		t.Helper()
		same(t, name, compact(t, firmware.next(name)), want)
	}
	state := m.path("/devices/pump/pump-7/desired-state")
	set := func(path, patch string) {
		m.call(t, http.MethodPatch, path, client.StateChange{Desired: []byte(patch)}, nil)
	}

	sees("no shadow", `["rejected",404,null]`)
	sees("created", `["accepted",1,{"reported":{"interval":10}}]`)
	set(state, `{"interval":30}`)
	sees("delta", `[2,{"interval":30}]`)
	sees("foreign", `["update",2,{"desired":{"interval":30}}]`)
	sees("applied", `["accepted",3,{"reported":{"interval":30}}]`)
	m.call(t, http.MethodDelete, state, nil, nil)
	sees("deleted by a person", `["delete",4,null]`)
	sees("created again", `["accepted",5,{"reported":{"interval":30}}]`)
	set(m.path("/types/pump/desired-state"), `{"mode":"eco"}`)
	sees("default", `[6,{"mode":"eco"}]`)

	firmware.next("ready")
	m.call(t, http.MethodPost, m.path("/restart"), nil, nil)
	set(state, `{"interval":60}`)
	firmware.next("reconnected")
	sees("after reconnecting", `[7,{"interval":60,"mode":"eco"}]`)
	_, err := fmt.Fprintln(firmware.input, "go on")
	require.OK(t, err)
	sees("got", `["accepted",7,{"delta":{"interval":60,"mode":"eco"},"desired":{"interval":60,"mode":"eco"},"reported":{"interval":30}}]`)
	sees("deleted", `["accepted",8,null]`)
}

// enrolPump creates pump-7, with device.pem and device.key.
func (m maker) enrolPump(t *testing.T) {
	m.device(t, "pump", "pump-7", "")
	var enrolment struct{ Token string }
	m.call(t, http.MethodPost, m.path("/devices/pump/pump-7/enrolments"), map[string]any{}, &enrolment)
	m.request(t, "device")
	var issued struct{ Certificate string }
	m.call(t, http.MethodPost, "/enrol", map[string]string{"token": enrolment.Token, "csr": m.sh(t, "cat device.csr")}, &issued)
	require.OK(t, os.WriteFile(filepath.Join(m.dir, "device.pem"), []byte(issued.Certificate), 0o600))
}
