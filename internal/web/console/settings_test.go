package console_test

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam/networks"
)

func TestSettings(t *testing.T) {
	f := start(t)
	org := string(f.first.Org.ID)
	f.do(t, "GET", "/settings").is(t, http.StatusUnauthorized)
	f.signIn(t)
	a := f.do(t, "GET", "/settings?org="+org).is(t, 200).says(t, "this server sends none")
	checkPage(t, "/settings", a.body)
	name := func(s string) answer {
		return f.post(t, "/settings", url.Values{"org": {org}, "name": {s}})
	}
	name(" ").is(t, 422).says(t, "1 to 100 characters")
	name(strings.Repeat("x", 101)).is(t, 422)
	name("Boilers <b>").is(t, http.StatusSeeOther)
	f.do(t, "GET", "/settings?org="+org).is(t, 200).says(t, "Boilers &lt;b&gt;")
	name(strings.Repeat("x", 20<<10)).is(t, 400).says(t, "use the command line")
}

// Whoever changes network rules sees first whom they would disconnect, and nothing is
// changed by looking.
func TestNetworksAreLookedAtFirst(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	path := "/settings/networks?org=" + string(org)
	checkPage(t, path, f.do(t, "GET", path).is(t, 200).says(t, "from everywhere").body)
	d, err := f.registry.Devices.Device(ctx, f.admin, org, "sensor", "sensor-1")
	must(t, err)
	f.brokers.client.Store(&broker.Client{Connect: broker.Connect{Who: d.Principal(), Address: "192.0.2.7"}})
	post := func(do, mode, ranges string) answer {
		return f.post(t, "/settings/networks", url.Values{"org": {string(org)}, "do": {do}, "mode": {mode}, "ranges": {ranges}})
	}
	post("", "allow", "192.0.2.0/24").is(t, 200).says(t, "would disconnect nobody")
	a := post("", "allow", "198.51.100.0/24\n2001:db8::/32").is(t, 200).says(t, "would disconnect 1 of 1").says(t, `value="198.51.100.0/24 2001:db8::/32 "`)
	checkPage(t, path, a.body)
	if n, err := f.registry.Networks.Network(ctx, f.admin, org); err != nil || n.Mode != networks.NetworkOff {
		t.Errorf("looking changed the rules: %+v, %v", n, err)
	}
	post("", "allow", "<b>").is(t, 422).says(t, "must be an IP address").says(t, "&lt;b&gt;")
	post("set", "maybe", "").is(t, 422)
	post("set", "allow", "198.51.100.0/24 2001:db8::/32 ").is(t, http.StatusSeeOther)
	if n, err := f.registry.Networks.Network(ctx, f.admin, org); err != nil || n.Mode != networks.NetworkAllow || len(n.Ranges) != 2 {
		t.Errorf("rules %+v, %v", n, err)
	}
}

func TestPoliciesAreLookedAtFirst(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	path := "/settings/policies?org=" + string(org)
	checkPage(t, path, f.do(t, "GET", path).is(t, 200).says(t, `name="type.sensor"`).body)
	post := func(do, all, sensor string) answer {
		return f.post(t, "/settings/policies", url.Values{"org": {string(org)}, "do": {do}, "default": {all}, "type.sensor": {sensor}})
	}
	a := post("look", "certificate", "").is(t, 200).says(t, "1 device would be refused").says(t, `<input type="hidden" name="default" value="certificate">`)
	checkPage(t, path, a.body)
	post("look", "certificate", "token").is(t, 200).says(t, "Every device meets this policy")
	if p, err := f.registry.Networks.Policies(ctx, f.admin, org); err != nil || p.Default != networks.PolicyEither || len(p.Types) != 0 {
		t.Errorf("looking changed the policies: %+v, %v", p, err)
	}
	post("look", "none", "").is(t, 422).says(t, "always requires TLS")
	post("set", "both", "huge").is(t, 422)
	post("set", "certificate", "token").is(t, http.StatusSeeOther)
	if p, err := f.registry.Networks.Policies(ctx, f.admin, org); err != nil || p.Default != networks.PolicyCertificate || p.Types["sensor"] != networks.PolicyToken {
		t.Errorf("policies %+v, %v", p, err)
	}
}
