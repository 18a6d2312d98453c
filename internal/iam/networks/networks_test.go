package networks_test

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Where clients may connect from, as a new connection and as one that goes on.
func TestNetworks(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	s.Core().Country = func(a netip.Addr) (string, error) {
		switch {
		case netip.MustParsePrefix("192.0.2.0/24").Contains(a):
			return "SE", nil
		case netip.MustParsePrefix("198.51.100.0/24").Contains(a):
			return "NO", nil
		case netip.MustParsePrefix("203.0.113.0/24").Contains(a):
			return "", errors.New("the file is gone")
		}
		return "", nil
	}
	device := s.Good()["device"].C
	may := func(address string) bool {
		t.Helper()
		g, err := s.Verifier.Verify(ctx, iamtest.From(device, address))
		if err == nil {
			if _, err := s.Verifier.Renew(ctx, g.Ref()); err != nil {
				t.Errorf("%s may connect and not stay: %v", address, err)
			}
		} else if code := errs.CodeOf(err); code != errs.Denied && code != errs.Unavailable {
			t.Errorf("%s: %v", address, err)
		}
		return err == nil
	}
	places := []string{"192.0.2.7:1", "198.51.100.7:1", "203.0.113.7:1", "[2001:db8::1]:1", "[::ffff:192.0.2.7]:1", "10.0.0.1:1", "100.64.0.1:1"}
	for _, tt := range []struct {
		n    networks.Network
		want []bool // for the places
	}{
		{networks.Network{Mode: networks.NetworkOff}, []bool{true, true, true, true, true, true, true}},
		{networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"192.0.2.0/28", "2001:db8::/64"}}, []bool{true, false, false, true, true, false, false}},
		{networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"192.0.2.7"}}, []bool{false, true, true, true, false, true, true}},
		{networks.Network{Mode: networks.NetworkAllow, Countries: []string{"SE"}}, []bool{true, false, false, false, true, false, false}},
		{networks.Network{Mode: networks.NetworkDeny, Countries: []string{"SE"}}, []bool{false, true, false, false, false, true, false}}, // of no known country: in doubt, no
		{networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"203.0.113.0/24"}, Countries: []string{"NO"}}, []bool{false, true, true, false, false, false, false}},
	} {
		set, err := s.Networks.SetNetwork(ctx, s.Admin, s.IoT, tt.n)
		iamtest.Check(t, err)
		got, err := s.Networks.Network(ctx, s.Admin, s.IoT)
		if iamtest.Check(t, err); !slices.Equal(got.Ranges, set.Ranges) || got.Mode != tt.n.Mode || !slices.Equal(got.Countries, tt.n.Countries) {
			t.Errorf("set %+v, read %+v", set, got)
		}
		for i, p := range places {
			if may(p) != tt.want[i] {
				t.Errorf("%+v: from %s: %v", tt.n, p, !tt.want[i])
			}
		}
	}
	// One that is connected is asked for again, and sent away.
	_, err := s.Networks.SetNetwork(ctx, s.Admin, s.IoT, networks.Network{Mode: networks.NetworkOff})
	iamtest.Check(t, err)
	g, err := s.Verifier.Verify(ctx, iamtest.From(device, "198.51.100.7:1"))
	iamtest.Check(t, err)
	rd := s.Core().Feed.Subscribe()
	_, err = s.Networks.SetNetwork(ctx, s.Admin, s.IoT, networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"192.0.2.0/24"}})
	iamtest.Check(t, err)
	if p := <-rd.C; p.Principal != (auth.Principal{Org: s.IoT}) {
		t.Errorf("told %v", p)
	}
	_, err = s.Verifier.Renew(ctx, g.Ref())
	iamtest.WantCode(t, err, errs.Denied)
	if _, err := s.Devices.Device(ctx, iam.Actor{Principal: s.Application.Principal(), Address: "198.51.100.7"}, s.IoT, "t", "d"); err != nil {
		t.Errorf("network rules are for the API too: %v", err)
	}
	s.Core().Forget(iam.Effect{Gates: true})
	s.DB.Fail(iamtest.ErrDisk)
	_, err = s.Verifier.Renew(ctx, g.Ref())
	iamtest.WantCode(t, err, errs.Unavailable)
	s.DB.Fail(nil)
}

func TestNetworksRefused(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	for name, tc := range map[string]struct {
		n    networks.Network
		says string
	}{
		"mode":       {networks.Network{Mode: "maybe"}, "mode must be"},
		"range":      {networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"a.example.com"}}, "a.example.com"},
		"mapped":     {networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"::ffff:192.0.2.0/120"}}, "must be an IP address"},
		"allow none": {networks.Network{Mode: networks.NetworkAllow}, "at least one"},
		"country":    {networks.Network{Mode: networks.NetworkDeny, Countries: []string{"Sweden"}}, "two capital letters"},
		"no file":    {networks.Network{Mode: networks.NetworkDeny, Countries: []string{"SE"}}, "country_database"},
		"many":       {networks.Network{Mode: networks.NetworkDeny, Ranges: manyRanges(networks.MaxRanges + 1)}, "at most 1000"},
	} {
		_, err := w.Networks.SetNetwork(ctx, w.Admin, org, tc.n)
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), tc.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
	w.NewPerson(t, "reader")
	reader := w.Join(t, org, "reader", rbac.Reader)
	iamtest.WantCode(t, iamtest.Second(w.Networks.Network(ctx, reader, org)), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(w.Networks.Policies(ctx, reader, org)), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(w.Networks.Compliance(ctx, reader, org, networks.Policies{})), errs.Denied)
	iamtest.WantCode(t, iamtest.Third(w.Networks.NonCompliant(ctx, reader, org, iam.Page{})), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(w.Networks.Network(ctx, w.Admin, "nope00")), errs.NotFound)
}

func manyRanges(n int) (all []string) {
	for i := range n {
		all = append(all, netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}).String())
	}
	return all
}

// What devices must present, by the policy of their type or their organisation.
func TestPolicies(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	good := s.Good()
	withBoth := iamtest.With(good["device"].C, func(c *auth.Credentials) { c.Certificate = s.Certificate })
	with := map[string]auth.Credentials{"token": good["device"].C, "certificate": iamtest.CertLogin(s.IoT, "t:d", s.Certificate), "both": withBoth}
	refs := map[string]auth.Ref{}
	for what, c := range with {
		g, err := s.Verifier.Verify(ctx, c)
		iamtest.Check(t, err)
		refs[what] = g.Ref()
	}
	for _, tt := range []struct {
		p    networks.Policies
		want string // what suffices
	}{
		{networks.Policies{Default: networks.PolicyToken}, "both token"},
		{networks.Policies{Default: networks.PolicyCertificate}, "both certificate"},
		{networks.Policies{Default: networks.PolicyBoth}, "both"},
		{networks.Policies{Default: networks.PolicyEither}, "both certificate token"},
		{networks.Policies{Types: map[string]string{"t": networks.PolicyBoth}}, "both"},
		{networks.Policies{Default: networks.PolicyCertificate, Types: map[string]string{"t": networks.PolicyToken}}, "both token"},
		{networks.Policies{Types: map[string]string{"t": ""}}, "both certificate"},
		{networks.Policies{Types: map[string]string{"g": networks.PolicyBoth}}, "both certificate"},
	} {
		_, err := s.Networks.SetPolicies(ctx, s.Admin, s.IoT, tt.p)
		iamtest.Check(t, err)
		for what := range with {
			want := slices.Contains(strings.Fields(tt.want), what)
			_, fresh := s.Verifier.Verify(ctx, with[what])
			_, live := s.Verifier.Renew(ctx, refs[what])
			for _, err := range []error{fresh, live} {
				if (err == nil) != want || err != nil && (errs.CodeOf(err) != errs.Denied || !strings.Contains(errs.Message(err), "asks for a")) {
					t.Errorf("%+v: with %s: %v", tt.p, what, err)
				}
			}
		}
		if _, err := s.Verifier.Verify(ctx, good["application"].C); err != nil {
			t.Errorf("%+v: an application: %v", tt.p, err)
		}
		if _, err := s.Verifier.Verify(ctx, good["same id in another"].C); err != nil {
			t.Errorf("%+v: another organisation: %v", tt.p, err)
		}
	}
	for bad, says := range map[string]string{"tls-optional": "always requires TLS", "x": "must be"} {
		_, err := s.Networks.SetPolicies(ctx, s.Admin, s.IoT, networks.Policies{Default: bad})
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), says) {
			t.Errorf("%s: %v", bad, err)
		}
		_, err = s.Networks.Compliance(ctx, s.Admin, s.IoT, networks.Policies{Types: map[string]string{"t": bad}})
		iamtest.WantCode(t, err, errs.Invalid)
	}
	iamtest.WantCode(t, iamtest.Second(s.Networks.SetPolicies(ctx, s.Admin, s.IoT, networks.Policies{Types: map[string]string{"nope": networks.PolicyBoth}})), errs.NotFound)
}

// The preview counts who could not connect, and the report names them.
func TestCompliance(t *testing.T) {
	s := iamtest.NewScene(t) // of type t: d with a certificate and behind without; of type g: g with one
	ctx := t.Context()
	without := func(p networks.Policies) map[string]int64 {
		all, err := s.Networks.Compliance(ctx, s.Admin, s.IoT, p)
		iamtest.Check(t, err)
		m := map[string]int64{}
		for _, c := range all {
			m[c.Type+" "+c.Policy] = c.Without
		}
		return m
	}
	check2 := func(got, want map[string]int64) {
		t.Helper()
		if len(got) != len(want) {
			t.Errorf("%v, want %v", got, want)
		}
		for k, n := range want {
			if v, ok := got[k]; !ok || v != n {
				t.Errorf("%v, want %v", got, want)
			}
		}
	}
	check2(without(networks.Policies{}), map[string]int64{"t either": 0, "g either": 0})
	check2(without(networks.Policies{Default: networks.PolicyCertificate}), map[string]int64{"t certificate": 1, "g certificate": 0})
	check2(without(networks.Policies{Default: networks.PolicyBoth, Types: map[string]string{"t": networks.PolicyToken}}), map[string]int64{"t token": 0, "g both": 0})
	all, _, err := s.Networks.NonCompliant(ctx, s.Admin, s.IoT, iam.Page{})
	if iamtest.Check(t, err); len(all) != 0 {
		t.Errorf("%v", all)
	}
	_, err = s.Networks.SetPolicies(ctx, s.Admin, s.IoT, networks.Policies{Types: map[string]string{"t": networks.PolicyCertificate}})
	iamtest.Check(t, err)
	all, _, err = s.Networks.NonCompliant(ctx, s.Admin, s.IoT, iam.Page{})
	if iamtest.Check(t, err); !slices.Equal(all, []records.DeviceName{{Type: "t", ID: "behind"}}) {
		t.Errorf("%v", all)
	}
	s.Clock.Move(s.Certificate.NotAfter.Sub(s.Clock.Now()))
	all, next, err := s.Networks.NonCompliant(ctx, s.Admin, s.IoT, iam.Page{Limit: 1})
	if iamtest.Check(t, err); len(all) != 1 || next == "" {
		t.Errorf("%v %q", all, next)
	}
	rest, next, err := s.Networks.NonCompliant(ctx, s.Admin, s.IoT, iam.Page{Limit: 1, After: next})
	if iamtest.Check(t, err); len(rest) != 1 || rest[0] == all[0] || next != "" {
		t.Errorf("%v %q", rest, next)
	}
}
