package applications_test

import (
	"bytes"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func bridgeLogin(b applications.Bridge, pass secret.String) auth.Credentials {
	return auth.Credentials{ClientID: "a:" + string(b.Org) + ":" + b.Name, HasUsername: true, Username: b.Key, HasPassword: true, Password: pass,
		Remote: netip.MustParseAddrPort("127.0.0.1:5")}
}

func filterOf(t testing.TB, s string) topic.Filter {
	t.Helper()
	f, err := topic.ParseFilter(s)
	iamtest.Check(t, err)
	return f
}

// A bridge is an API key that comes in with a pass, once, and never may do more than
// whoever made it.
func TestBridge(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	eve := h.Join(t, h.Org, "eve", "manager")
	b, err := h.Applications.CreateBridge(ctx, eve, iamtest.Bridge(h.Org, "site"))
	iamtest.Check(t, err)
	if b.Key == "" || b.Client == "" || b.Password.Reveal() != "" || iamtest.SizeOf(b, "sealed") != 0 {
		t.Fatalf("%+v", b)
	}
	running, err := h.Applications.RunningBridges(ctx, "")
	iamtest.Check(t, err)
	if len(running) != 1 || running[0].Key != b.Key {
		t.Fatalf("%+v", running)
	}
	open, err := h.Applications.OpenBridge(ctx, running[0])
	iamtest.Check(t, err)
	if open.Password.Reveal() != "at the other broker" {
		t.Error("the password is another")
	}
	if bytes.Contains(dbtest.Dump(t, h.File), []byte("at the other broker")) || strings.Contains(h.Log.String(), "at the other broker") {
		t.Error("the password is stored in the clear")
	}
	// Network rules are for who comes over a network.
	iamtest.Check(t, iamtest.Second(h.Networks.SetNetwork(ctx, h.Admin, h.Org, networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"192.0.2.0/24"}})))
	pass := h.Verifier.BridgePass(b)
	g, err := h.Verifier.Verify(ctx, bridgeLogin(b, pass))
	iamtest.Check(t, err)
	event := auth.Principal{Org: h.Org, Kind: auth.Application, ID: b.Key}
	if g.Principal() != event || g.AllowFilter(filterOf(t, "iot-2/type/+/id/+/evt/+/fmt/+")) != nil || g.AllowFilter(filterOf(t, "#")) == nil {
		t.Error("it may do another thing than it was made for")
	}
	if g.Allow(auth.Publish, iamtest.NameOf(t, "iot-2/type/t/id/d/evt/e/fmt/json")) == nil {
		t.Error("a bridge that only sends out may publish here")
	}
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, bridgeLogin(b, pass))), errs.Unauthenticated) // it was used
	late := h.Verifier.BridgePass(b)
	h.Clock.Move(2 * verify.PassLife)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, bridgeLogin(b, late))), errs.Unauthenticated)
	other, _, err := h.Applications.CreateApplication(ctx, eve, records.Application{Org: h.Org})
	iamtest.Check(t, err)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, iamtest.ApplicationLogin(other, h.Verifier.BridgePass(b)))), errs.Unauthenticated)

	goes := func(what string, want bool) {
		t.Helper()
		_, renewed := h.Verifier.Renew(ctx, g.Ref())
		_, let := h.Verifier.Verify(ctx, bridgeLogin(b, h.Verifier.BridgePass(b)))
		if (renewed == nil) != want || (let == nil) != want {
			t.Errorf("%s: it goes on: %v, is let in: %v, want %v", what, renewed, let, want)
		}
	}
	goes("made", true)
	iamtest.Check(t, h.Applications.SetBridgeDisabled(ctx, eve, h.Org, "site", true))
	goes("disabled", false)
	iamtest.Check(t, h.Applications.SetBridgeDisabled(ctx, eve, h.Org, "site", false))
	goes("enabled", true)
	iamtest.WantCode(t, h.Applications.DeleteApplication(ctx, eve, h.Org, b.Key), errs.Conflict)
	reader := "PD_READER_USER"
	iamtest.Check(t, iamtest.Second(h.Members.SetMember(ctx, h.Admin, h.Org, "eve", members.MemberChange{Role: &reader})))
	goes("its maker may receive nothing any more", false)
	iamtest.Check(t, h.Applications.DeleteBridge(ctx, h.Admin, h.Org, "site"))
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Renew(ctx, g.Ref())), errs.NotFound) // so that its queue goes
	iamtest.WantCode(t, h.Applications.DeleteBridge(ctx, h.Admin, h.Org, "site"), errs.NotFound)
	if h.Count(t, "bridge") != 0 {
		t.Error("it is still there")
	}
	records := strings.Join(h.Records(t), " ")
	for _, action := range []string{"bridge.create", "bridge.disable", "bridge.enable", "bridge.delete"} {
		if !strings.Contains(records, action) {
			t.Errorf("%s is not on the record", action)
		}
	}
}

func TestBridgeRefusals(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	auditor := h.Join(t, h.Org, "eve", "auditor")
	h.NewPerson(t, "stranger")
	stranger := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "stranger"}}
	iamtest.WantCode(t, iamtest.Second(h.Applications.CreateBridge(ctx, auditor, iamtest.Bridge(h.Org, "x"))), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(h.Applications.CreateBridge(ctx, stranger, iamtest.Bridge(h.Org, "x"))), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(h.Applications.Bridges(ctx, stranger, h.Org)), errs.NotFound)
	for want, change := range map[string]func(*applications.Bridge){
		"bridge may":                   func(b *applications.Bridge) { b.Name = "a/b" },
		"at most 28":                   func(b *applications.Bridge) { b.Name = strings.Repeat("x", 30) },
		"address must":                 func(b *applications.Bridge) { b.Address = "https://mq.example.com" },
		"8883":                         func(b *applications.Bridge) { b.Address = "mq.example.com:0" },
		"needs a username":             func(b *applications.Bridge) { b.Username = "" },
		"authority must":               func(b *applications.Bridge) { b.Authority = "x" },
		"go together":                  func(b *applications.Bridge) { b.Certificate = "x" },
		"belong to each other":         func(b *applications.Bridge) { b.Certificate, b.PrivateKey = "x", secret.New("y") },
		"routes must":                  func(b *applications.Bridge) { b.Routes = nil },
		"route 1: direction":           func(b *applications.Bridge) { b.Routes[0].Direction = "up" },
		"route 1: qos":                 func(b *applications.Bridge) { b.Routes[0].QoS = 3 },
		"route 1: local and remote":    func(b *applications.Bridge) { b.Routes[0].Local = "+/" },
		"route 1: a bridge has no sha": func(b *applications.Bridge) { b.Routes[0].Remote = "$share/x/" },
		"route 1: ":                    func(b *applications.Bridge) { b.Routes[0].Filter = "a#" },
	} {
		b := iamtest.Bridge(h.Org, "x")
		change(&b)
		_, err := h.Applications.CreateBridge(ctx, h.Admin, b)
		iamtest.WantCode(t, err, errs.Invalid)
		if !strings.Contains(errs.Message(err), want) || strings.Contains(errs.Message(err), "other broker") && want == "needs a username" {
			t.Errorf("%s: %v", want, err)
		}
	}
	_, err := h.Applications.CreateBridge(ctx, h.Admin, iamtest.Bridge(h.Org, "x"))
	iamtest.Check(t, err)
	keys := h.Count(t, "application")
	iamtest.WantCode(t, iamtest.Second(h.Applications.CreateBridge(ctx, h.Admin, iamtest.Bridge(h.Org, "x"))), errs.Conflict)
	h.DB.FailCommits(errors.New("the disk is gone"))
	iamtest.WantCode(t, iamtest.Second(h.Applications.CreateBridge(ctx, h.Admin, iamtest.Bridge(h.Org, "y"))), errs.Unavailable)
	h.DB.FailCommits(nil)
	if h.Count(t, "application") != keys {
		t.Error("a bridge that was not made has left its key")
	}
}

func TestReplaceBridge(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	eve := h.Join(t, h.Org, "eve", "manager")
	b, err := h.Applications.CreateBridge(ctx, h.Admin, iamtest.Bridge(h.Org, "site"))
	iamtest.Check(t, err)
	change := applications.BridgeChange{BridgeSettings: iamtest.Bridge(h.Org, "site").BridgeSettings}
	replace := func() error { return iamtest.Second(h.Applications.ReplaceBridge(ctx, eve, h.Org, "site", change)) }
	hasPassword := func(want string) {
		t.Helper()
		stored, err := h.Applications.StoredBridgeSecrets(ctx, h.Org, "site")
		iamtest.Check(t, err)
		if got := stored["password"].Reveal(); got != want {
			t.Errorf("the password is %q, want %q", got, want)
		}
	}
	iamtest.Check(t, replace())
	change.Address = "other.example.com:8883"
	iamtest.WantCode(t, replace(), errs.Invalid)
	hasPassword("at the other broker")
	change.Routes[0].Direction = applications.BridgeIn
	for _, password := range []string{"another", ""} {
		change.Password = &password
		iamtest.Check(t, replace())
		hasPassword(password)
	}
	if !strings.Contains(strings.Join(h.Records(t), " "), "bridge.update") {
		t.Error("the change is not on the record")
	}

	// Its rights follow its routes, and whoever changed it.
	g, err := h.Verifier.Verify(ctx, bridgeLogin(b, h.Verifier.BridgePass(b)))
	iamtest.Check(t, err)
	event := iamtest.NameOf(t, "iot-2/type/t/id/d/evt/e/fmt/json")
	if g.Allow(auth.Publish, event) != nil || g.Receives(event) {
		t.Error("it has the rights for its old routes")
	}
	iamtest.Check(t, iamtest.Second(h.Members.SetMember(ctx, h.Admin, h.Org, "eve", members.MemberChange{Role: new("PD_READER_USER")})))
	if _, err := h.Verifier.Renew(ctx, g.Ref()); err == nil {
		t.Error("it has more rights than who changed it")
	}
	iamtest.WantCode(t, replace(), errs.Denied)
}
