package cli

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Nothing listens at these addresses.
const (
	closedURL      = "https://127.0.0.1:1/a"
	otherClosedURL = "https://127.0.0.1:1/b"
)

var editFiles = map[string]string{
	"bundle.json":   `{"actions": {"blink": [{"name": "times"}]}}`,
	"fleet.yaml":    "sources: [{name: one, address: 'modbus://127.0.0.1:1', points: [{name: n, holding: 0}]}]",
	"schema.json":   `{"type": "object"}`,
	"commands.json": `{"commands": [{"name": "blink"}, {"name": "one"}, {"name": "two"}]}`,
	"board.json":    `{"name": "one", "panels": [{"kind": "series", "title": "N", "sources": [{"type": "one", "channel": "n"}]}]}`,
	"keys.json":     `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"k1","use":"sig","alg":"EdDSA","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`,
}

// editItems creates one item of each kind, called "one" where it has a name. The walk fills their other fields.
const editItems = `
	org create Plain --profile plain --id plain1
	type create one
	type create two
	type create one --org plain1 --events site/{device}/data
	device create one one
	device create one two
	group create one
	group create two
	group add one one:one
	role set one device:read event:receive --description first
	team set one --role member --group one --description first
	service set one --role member --group one --description first
	app create one --role member --group one --only device:read
	sign-in-app set one --redirect ` + closedURL + ` --may device:read
	sign-in-provider set one --issuer ` + closedURL + ` --client-id one --role staff=viewer
	user create one --org plain1
	issuer create one --iss ` + closedURL + ` --aud one --alg EdDSA --jwks keys.json --org plain1
	login-service create two --url ` + closedURL + ` --format emqx --org plain1
	authority create ca.pem --name one
	bundle set one bundle.json
	type schema set one schema.json --refuse --event one
	type commands set one commands.json
	type decoder set one --layout n:u8 --event one --field one --encoding hex
	history enable
	alarm rule create one --channel n --above 3 --type one
	contact create one --url ` + closedURL + ` --format slack
	webhook create ` + otherClosedURL + `
	dashboard import board.json
	automation create one --at 04:10 --zone UTC --command blink --type one
	route create one --from iot-2/type/+/id/+/evt/+/fmt/+ --to ` + closedURL + ` --group one
	bridge create one 127.0.0.1:1 --topic iot-2/type/+/id/+/evt/+/fmt/+
	edge fleet apply one fleet.yaml --type two
	incident open one --kind outage
	state set one:one --shadow one first=1
	server mail set 127.0.0.1:1 --from one@example.test`

func (s *site) createItems() {
	for name, content := range editFiles {
		require.OK(s.t, os.WriteFile(name, []byte(content), 0o600))
	}
	public, private, err := ed25519.GenerateKey(nil)
	require.OK(s.t, err)
	authority := &x509.Certificate{Subject: pkix.Name{CommonName: "one"}, NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	der := require.Value(x509.CreateCertificate(rand.Reader, authority, authority, public, private))
	require.OK(s.t, os.WriteFile("ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	for line := range strings.Lines(strings.TrimSpace(editItems)) {
		s.must(strings.Fields(line)...)
	}
	s.must("limit", "set", "org.request_rate=100000", "--org", "plain1")
	s.mustCall(s.token, http.MethodPut, "~/devices/one/one/location", object{"latitude": 1, "longitude": 1})
	s.join("one", object{"role": "viewer", "limited": true, "groups": []string{"one"}})
}

// addressFields get only addresses of this machine.
var addressFields = strings.Fields("url to address server issuer iss jwks_url token_url redirects redirect crl_url from")

// samples has values for the fields and flags whose type does not say enough.
var samples = map[string][]any{
	"role":        {"member", "manager"},
	"permissions": {[]any{"device:read"}, []any{"event:receive"}},
	"only":        {"device:read", "event:receive"},
	"may":         {"device:read", "event:receive"},
	"where":       {`metadata.a = 1`, `metadata.a = 2`, "n > 1", "n > 2"},
	"hours":       {"Mon 08:00-10:00 UTC", "Tue 08:00-10:00 UTC"},
	"colour":      {"#1d4ed8", "#1d4ed9"},
	"at":          {"05:00", "06:00"},
	"zone":        {"Europe/Berlin", "UTC"},
	"severity":    {"low", "high"},
	"declaration": {`{"commands": [{"name": "blink"}]}`, editFiles["commands.json"]},
	"default":     {"token", "either"},
	"channels":    {[]any{object{"channel": "n", "label": "One"}}, []any{object{"channel": "n", "label": "Two"}}},
	"text":        {editFiles["fleet.yaml"]},
	"events":      {"site/{device}/data", "site/{device}/more"},
	"commands":    {"site/{device}/do/{command}"},
	"presence":    {"site/{device}/online"},
	"schema":      {`{"type": "array"}`, `{"type": "object"}`},
	"desired":     {object{"first": 1}, object{"second": 2}},
	"metadata":    {object{"a": 1}, object{"a": 2}, `{"a": 3}`},
	"ranges":      {[]any{"192.0.2.0/24"}, []any{"198.51.100.0/24"}},
	"rules":       {[]any{object{"action": "publish", "filter": "a/#"}}, []any{"one"}},
	"rule":        {"allow publish a/#", "allow publish b/#"},
	"actions":     {object{"blink": []any{}}, object{"beep": []any{}}},
	"add":         {[]any{object{"type": "one", "id": "two"}}, []any{"one@example.test"}},
	"org":         {"plain1"},
	"addresses":   {[]any{"one@example.test"}, []any{"two@example.test"}},
	// These are for a body that is a map.
	"client.queue":      {2000, 3000},
	"client.queue_full": {"refuse", "end_session"},
}

// valuesFor returns the values that the walk tries for a field or a flag.
func valuesFor(name, kind string) []any {
	name = strings.ReplaceAll(name, "-", "_")
	for _, address := range addressFields {
		if name == address {
			return []any{closedURL, otherClosedURL, "127.0.0.1:1", "127.0.0.1:2", "one@example.test", "two@example.test"}
		}
	}
	soon := time.Now().AddDate(0, 0, 20).UTC().Truncate(time.Hour)
	usual := map[string][]any{
		"boolean":   {true, false},
		"integer":   {2, 3, 600, 700, 4000, 5000},
		"number":    {2, 3},
		"date-time": {soon.Format(time.RFC3339), soon.Add(time.Hour).Format(time.RFC3339)},
		"string":    {"one", "two", "2h", "3h"},
	}
	return append(append([]any{}, samples[name]...), usual[kind]...)
}
