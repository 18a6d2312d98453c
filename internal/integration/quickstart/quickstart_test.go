package quickstart_test

import (
	"context"
	"crypto/x509"
	"iter"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// others counts what it is asked, and knows nobody.
type others struct{ asked int }

var errOther = errs.E(errs.Unauthenticated, "asked the other")

func (o *others) Verify(context.Context, auth.Credentials) (*auth.Grant, error) {
	o.asked++
	return nil, errOther
}

func (o *others) Begin(context.Context, auth.Credentials, string) (auth.Exchange, error) {
	o.asked++
	return nil, errOther
}

func (o *others) Renew(context.Context, auth.Ref) (*auth.Grant, error) {
	o.asked++
	return nil, errOther
}

func (o *others) Limits(context.Context, auth.OrgID, string) (quota.Limits, error) {
	o.asked++
	return quota.Limits{}, errOther
}

func (o *others) Changes(context.Context) iter.Seq2[auth.Change, error] { return nil }

func name(t *testing.T, s string) topic.Name {
	t.Helper()
	n, err := topic.ParseName(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func filter(t *testing.T, s string) topic.Filter {
	t.Helper()
	f, err := topic.ParseFilter(s)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// A device sends its own events, an application receives those of devices that it
// names, and neither does anything else; again after a change.
func TestRights(t *testing.T) {
	o := &others{}
	v := quickstart.Beside(o)
	login := func(client string) *auth.Grant {
		t.Helper()
		g, err := v.Verify(t.Context(), auth.Credentials{ClientID: client, HasUsername: true, Username: "use-token-auth"})
		if err == nil {
			g, err = v.Renew(t.Context(), g.Ref())
		}
		if err != nil {
			t.Fatalf("%s: %v", client, err)
		}
		l := g.Limits(quota.Defaults())
		if g.Principal().Org != quickstart.Org || g.Retain() || !g.Separate() || l.Get(quota.ClientMessageRate) != 1 {
			t.Errorf("%s: %+v", client, g.Ref())
		}
		return g
	}
	device := login("d:quickstart:pump:p1")
	for s, want := range map[string]bool{
		"iot-2/evt/e/fmt/json": true, "iot-2/cmd/c/fmt/json": false, "iotdevice-1/mgmt/manage": false, "iot-2/type/pump/id/p2/evt/e/fmt/json": false, "x": false,
	} {
		n, err := device.Resolve(name(t, s))
		if err != nil {
			t.Fatal(err)
		}
		if got := device.Allow(auth.Publish, n) == nil; got != want {
			t.Errorf("device publishes on %s: %v", s, got)
		}
	}
	for _, s := range []string{"iot-2/cmd/+/fmt/+", "iot-2/evt/+/fmt/+", "#", "iot-2/#"} {
		f, err := device.ResolveFilter(filter(t, s))
		if err != nil || device.AllowFilter(f) == nil {
			t.Errorf("device subscribes to %s", s)
		}
	}
	app := login("a:quickstart:viewer")
	for s, want := range map[string]bool{
		"iot-2/type/pump/id/p1/evt/e/fmt/json": true, "iot-2/type/+/id/p1/evt/+/fmt/+": true,
		"iot-2/type/pump/id/+/evt/+/fmt/+": false, "iot-2/type/pump/id/p1/cmd/+/fmt/+": false, "iot-2/type/pump/#": false, "iot-2/type/pump/id/#": false, "#": false,
	} {
		if got := app.AllowFilter(filter(t, s)) == nil; got != want {
			t.Errorf("application subscribes to %s: %v", s, got)
		}
	}
	if app.Allow(auth.Publish, name(t, "iot-2/type/pump/id/p1/evt/e/fmt/json")) == nil {
		t.Error("an application publishes")
	}
	if o.asked > 0 {
		t.Error("the other was asked")
	}
}

// Who has a credential, or calls itself something else, is not let in; and who belongs
// elsewhere is another's affair.
func TestRefusals(t *testing.T) {
	o := &others{}
	v := quickstart.Beside(o)
	for _, c := range []auth.Credentials{
		{ClientID: "d:quickstart:pump:p1", HasPassword: true, Password: secret.New("x")},
		{ClientID: "d:quickstart:pump:p1", Certificate: &x509.Certificate{}},
		{ClientID: "g:quickstart:pump:p1"},
		{ClientID: "A:quickstart:viewer"},
		{ClientID: "a:quickstart:viewer:1"},
		{ClientID: "d:quickstart:pump"},
		{ClientID: "d:quickstart:pump:+"},
		{ClientID: "d:quickstart:pu/mp:p1"},
		{ClientID: "d:quickstart::p1"},
	} {
		if _, err := v.Verify(t.Context(), c); errs.CodeOf(err) != errs.Unauthenticated && errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", c.ClientID, err)
		}
	}
	for _, r := range []auth.Ref{
		{Principal: auth.Principal{Org: quickstart.Org}},
		{Principal: auth.Principal{Org: quickstart.Org, Kind: auth.Device, ID: "pump:p1"}},
	} {
		if _, err := v.Renew(t.Context(), r); errs.CodeOf(err) != errs.Unauthenticated {
			t.Errorf("%+v: %v", r, err)
		}
	}
	if _, err := v.Begin(t.Context(), auth.Credentials{ClientID: "d:quickstart:pump:p1"}, auth.MethodSCRAM); err != auth.ErrMethod {
		t.Errorf("an exchange: %v", err)
	}
	if o.asked > 0 {
		t.Error("the other was asked")
	}
	_, e1 := v.Verify(t.Context(), auth.Credentials{ClientID: "d:abc123:quickstart:p1"})
	_, e2 := v.Verify(t.Context(), auth.Credentials{ClientID: "quickstart"})
	_, e3 := v.Begin(t.Context(), auth.Credentials{ClientID: "x"}, auth.MethodSCRAM)
	_, e4 := v.Renew(t.Context(), auth.Ref{Principal: auth.Principal{Org: "abc123"}})
	_, e5 := v.Limits(t.Context(), "abc123", "")
	for i, err := range []error{e1, e2, e3, e4, e5} {
		if err != errOther {
			t.Errorf("question %d: %v", i+1, err)
		}
	}
	if _, err := auth.ParseOrgID(string(quickstart.Org)); err == nil {
		t.Error("another organisation can have this name")
	}
	l, err := v.Limits(t.Context(), quickstart.Org, "")
	if err != nil || l != quickstart.Limits() {
		t.Errorf("limits: %v, %v", l, err)
	}
}
