package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
)

// Both of AWS's SDKs use jobs, named shadows and basic ingest unchanged, and report what is not served.
func TestAWSFleet(t *testing.T) {
	t.Parallel()
	need(t, "openssl")
	s := start(t)
	for _, sdk := range []struct{ script, protocol string }{{"aws-fleet.mjs", "3.1.1"}, {"aws-fleet-v2.mjs", "3.1.1"}, {"aws-fleet-v2.mjs", "5"}} {
		t.Run(sdk.script+" "+sdk.protocol, func(t *testing.T) {
			t.Parallel()
			maker{org: s.org(t, "plain"), dir: t.TempDir()}.followFleet(t, sdk.script, sdk.protocol)
		})
	}
}

func (m maker) followFleet(t *testing.T, script, protocol string) {
	events := []string{"$aws/rules/+/dt/{device}", "$aws/things/{device}/shadow/name/{channel}/update"}
	m.call(t, http.MethodPost, m.path("/types"), client.NewDeviceType{ID: "pump", Mapping: client.Mapping{AWSShadow: true, Confine: true, Events: events}}, nil)
	m.enrolPump(t)
	send := func(operation string) string {
		var sent client.ListCommand
		job := client.NewCommand{Devices: []string{"pump:pump-7"}, Name: operation, Payload: `{"operation":"` + operation + `"}`}
		m.call(t, http.MethodPost, m.path("/commands"), job, &sent)
		return "/commands/" + sent.Items[0].ID
	}
	install, reboot := send("install"), send("reboot")
	node(t, m.site, map[string]any{
		"thing": "pump-7", "protocol": protocol, "backend": m.app(t, "backend"),
		"cert": filepath.Join(m.dir, "device.pem"), "key": filepath.Join(m.dir, "device.key"),
	}, script).check(map[string]string{
		"jobs": `["install","reboot"]`, "delta": `{"rpm":900}`, "documents": `{"desired":{"rpm":900},"reported":{"rpm":900}}`,
		"interruptions": "0",
	})
	for _, x := range []struct{ path, want string }{
		{install, `"succeeded"`}, {reboot, `"failed"`}, {"/channels", `"kwh"`}, {"/channels", `"motor.rpm"`},
		{"/refusals", "$aws/certificates/create/json"},
	} {
		require.EventuallyOK(t, timeout, x.path+" has "+x.want, func() error {
			var got json.RawMessage
			m.call(t, http.MethodGet, m.path(x.path), nil, &got)
			if !strings.Contains(string(got), x.want) {
				return fmt.Errorf("%s lacks %s: %s", x.path, x.want, got)
			}
			return nil
		})
	}
}
