package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/test/framework/routedb"
)

// What a page lists can be created there. A mistake keeps the input, except for secrets.
func TestCreateOnThePage(t *testing.T) {
	pair := url.Values{"certificate": {routedb.Keys().Certificate}, "key": {"hunter2\n" + routedb.Keys().Key}}
	for _, tt := range []struct{ path, form, field, bad, why, shown, undo string }{
		{"/bridges", "name=site&address=localhost:1&direction=both&qos=1&username=u&password=hunter2&topics=iot-2/type/a/id/b/evt/c/fmt/d%0D%0A%0D%0A",
			"address", "no-port", "ddress", "localhost:1", "do=delete&bridge=site"},
		{"/routes", "kind=https&name=copy&from=iot-2/%23&to=https://localhost:1/in&username=u&password=hunter2",
			"to", "no-scheme", "SCHEME", "localhost:1", "do=delete&route=copy"},
		{"/routes", "kind=https&name=copy&from=iot-2/%23&to=https://localhost:1/in&batch_size=7",
			"batch_size", "many", "Batch size must be a whole number", "localhost:1", "do=delete&route=copy"},
		{"/routes", "kind=kafka&name=copy&from=iot-2/%23&to=kafka://localhost:1/t&" + pair.Encode(),
			"certificate", "no-pem", "must be a pair", "localhost:1", "do=delete&route=copy"},
		{"/providers", "name=corp&issuer=https://localhost:1&client=keepmq&secret=hunter2&roles=cn%3Dops+%3D+member%0D%0A",
			"roles", "no-role", "as GROUP=ROLE", "cn=ops", "do=delete&provider=corp"},
		{"/limits", "limit=org.connections&value=7654", "value", "5.000", "connections:", "7,654", "limit=org.connections"},
		{"/organisations/new", "name=Workshop", "partitions", "many", "", "Workshop", ""},
	} {
		t.Run(tt.path[1:], func(t *testing.T) {
			f := start(t)
			var running sync.WaitGroup
			running.Go(func() { f.services.Deliveries.Run(t.Context()) }) // a change of a route waits for it
			t.Cleanup(running.Wait)
			f.signIn(t)
			form := func(query string) url.Values {
				v, err := url.ParseQuery(query + "&org=" + string(f.first.Org.ID))
				must(t, err)
				return v
			}
			wrong := form(tt.form)
			wrong.Set(tt.field, tt.bad+"?")
			if a := f.post(t, tt.path, wrong).is(t, http.StatusUnprocessableEntity).says(t, tt.why).says(t, tt.bad); strings.Contains(a.body, "hunter2") {
				t.Error("the secret is sent back")
			}
			f.post(t, tt.path, form(tt.form)).is(t, http.StatusSeeOther)
			checkPage(t, tt.path, f.do(t, "GET", tt.path).is(t, 200).says(t, tt.shown).body)
			if tt.undo != "" {
				f.post(t, tt.path, form(tt.undo)).is(t, http.StatusSeeOther)
				if strings.Contains(f.do(t, "GET", tt.path).body, tt.shown) {
					t.Error("it is still listed")
				}
			}
			f.becomes(t, f.first.Org.ID, "auditor")
			if a := f.post(t, tt.path, form(tt.form)); a.status/100 != 4 {
				t.Errorf("an auditor gets %d", a.status)
			}
		})
	}
}

func TestAuditPageShowsNames(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.joined(t, "Ann", "member")
	f.do(t, "GET", "/audit?org="+string(f.first.Org.ID)).is(t, 200).says(t, ">Administrator (person)<").says(t, ">Ann")
}

func TestUsageCountsTodaysDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.connected(t, f.first.Device, true)
	f.do(t, "GET", "/usage").is(t, 200).says(t, ": 1 device")
}
