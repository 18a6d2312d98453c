package registry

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
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func aBridge(org auth.OrgID, name string) applications.Bridge {
	return applications.Bridge{Org: org, Name: name, Password: secret.New("at the other broker"), BridgeSettings: applications.BridgeSettings{Address: "mq.example.com:8883", Username: "plant",
		Routes: []applications.BridgeRoute{{Direction: applications.BridgeOut, Filter: "iot-2/type/+/id/+/evt/+/fmt/+", QoS: 1}}}}
}

func bridgeLogin(b applications.Bridge, pass secret.String) auth.Credentials {
	return auth.Credentials{ClientID: "a:" + string(b.Org) + ":" + b.Name, HasUsername: true, Username: b.Key, HasPassword: true, Password: pass,
		Remote: netip.MustParseAddrPort("127.0.0.1:5")}
}

func filterOf(t testing.TB, s string) topic.Filter {
	t.Helper()
	f, err := topic.ParseFilter(s)
	check(t, err)
	return f
}

func nameOf(t testing.TB, s string) topic.Name {
	t.Helper()
	n, err := topic.ParseName(s)
	check(t, err)
	return n
}

// A bridge is an API key that comes in with a pass, once, and never may do more than
// whoever made it.
func TestBridge(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	h.newPerson(t, "eve")
	eve := h.join(t, h.org, "eve", "manager")
	b, err := h.Applications.CreateBridge(ctx, eve, aBridge(h.org, "site"))
	check(t, err)
	if b.Key == "" || b.Client == "" || b.Password.Reveal() != "" || sizeOf(b, "sealed") != 0 {
		t.Fatalf("%+v", b)
	}
	running, err := h.Applications.RunningBridges(ctx, "")
	check(t, err)
	if len(running) != 1 || running[0].Key != b.Key {
		t.Fatalf("%+v", running)
	}
	open, err := h.Applications.OpenBridge(ctx, running[0])
	check(t, err)
	if open.Password.Reveal() != "at the other broker" {
		t.Error("the password is another")
	}
	if bytes.Contains(dbtest.Dump(t, h.file), []byte("at the other broker")) || strings.Contains(h.log.String(), "at the other broker") {
		t.Error("the password is stored in the clear")
	}
	// Network rules are for who comes over a network.
	check(t, second(h.Networks.SetNetwork(ctx, h.admin, h.org, networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"192.0.2.0/24"}})))
	pass := h.Verifier.BridgePass(b)
	g, err := h.Verifier.Verify(ctx, bridgeLogin(b, pass))
	check(t, err)
	event := auth.Principal{Org: h.org, Kind: auth.Application, ID: b.Key}
	if g.Principal() != event || g.AllowFilter(filterOf(t, "iot-2/type/+/id/+/evt/+/fmt/+")) != nil || g.AllowFilter(filterOf(t, "#")) == nil {
		t.Error("it may do another thing than it was made for")
	}
	if g.Allow(auth.Publish, nameOf(t, "iot-2/type/t/id/d/evt/e/fmt/json")) == nil {
		t.Error("a bridge that only sends out may publish here")
	}
	wantCode(t, second(h.Verifier.Verify(ctx, bridgeLogin(b, pass))), errs.Unauthenticated) // it was used
	late := h.Verifier.BridgePass(b)
	h.clock.move(2 * verify.PassLife)
	wantCode(t, second(h.Verifier.Verify(ctx, bridgeLogin(b, late))), errs.Unauthenticated)
	other, _, err := h.Applications.CreateApplication(ctx, eve, records.Application{Org: h.org})
	check(t, err)
	wantCode(t, second(h.Verifier.Verify(ctx, applicationLogin(other, h.Verifier.BridgePass(b)))), errs.Unauthenticated)

	goes := func(what string, want bool) {
		t.Helper()
		_, renewed := h.Verifier.Renew(ctx, g.Ref())
		_, let := h.Verifier.Verify(ctx, bridgeLogin(b, h.Verifier.BridgePass(b)))
		if (renewed == nil) != want || (let == nil) != want {
			t.Errorf("%s: it goes on: %v, is let in: %v, want %v", what, renewed, let, want)
		}
	}
	goes("made", true)
	check(t, h.Applications.SetBridgeDisabled(ctx, eve, h.org, "site", true))
	goes("disabled", false)
	check(t, h.Applications.SetBridgeDisabled(ctx, eve, h.org, "site", false))
	goes("enabled", true)
	wantCode(t, h.Applications.DeleteApplication(ctx, eve, h.org, b.Key), errs.Conflict)
	reader := "PD_READER_USER"
	check(t, second(h.Members.SetMember(ctx, h.admin, h.org, "eve", members.MemberChange{Role: &reader})))
	goes("its maker may receive nothing any more", false)
	check(t, h.Applications.DeleteBridge(ctx, h.admin, h.org, "site"))
	wantCode(t, second(h.Verifier.Renew(ctx, g.Ref())), errs.NotFound) // so that its queue goes
	wantCode(t, h.Applications.DeleteBridge(ctx, h.admin, h.org, "site"), errs.NotFound)
	if h.count(t, "bridge") != 0 {
		t.Error("it is still there")
	}
	records := strings.Join(h.records(t), " ")
	for _, action := range []string{"bridge.create", "bridge.disable", "bridge.enable", "bridge.delete"} {
		if !strings.Contains(records, action) {
			t.Errorf("%s is not on the record", action)
		}
	}
}

func TestBridgeRefusals(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	h.newPerson(t, "eve")
	auditor := h.join(t, h.org, "eve", "auditor")
	h.newPerson(t, "stranger")
	stranger := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "stranger"}}
	wantCode(t, second(h.Applications.CreateBridge(ctx, auditor, aBridge(h.org, "x"))), errs.Denied)
	wantCode(t, second(h.Applications.CreateBridge(ctx, stranger, aBridge(h.org, "x"))), errs.NotFound)
	wantCode(t, second(h.Applications.Bridges(ctx, stranger, h.org)), errs.NotFound)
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
		b := aBridge(h.org, "x")
		change(&b)
		_, err := h.Applications.CreateBridge(ctx, h.admin, b)
		wantCode(t, err, errs.Invalid)
		if !strings.Contains(errs.Message(err), want) || strings.Contains(errs.Message(err), "other broker") && want == "needs a username" {
			t.Errorf("%s: %v", want, err)
		}
	}
	_, err := h.Applications.CreateBridge(ctx, h.admin, aBridge(h.org, "x"))
	check(t, err)
	keys := h.count(t, "application")
	wantCode(t, second(h.Applications.CreateBridge(ctx, h.admin, aBridge(h.org, "x"))), errs.Conflict)
	h.db.failCommits(errors.New("the disk is gone"))
	wantCode(t, second(h.Applications.CreateBridge(ctx, h.admin, aBridge(h.org, "y"))), errs.Unavailable)
	h.db.failCommits(nil)
	if h.count(t, "application") != keys {
		t.Error("a bridge that was not made has left its key")
	}
}

func TestReplaceBridge(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	h.newPerson(t, "eve")
	eve := h.join(t, h.org, "eve", "manager")
	b, err := h.Applications.CreateBridge(ctx, h.admin, aBridge(h.org, "site"))
	check(t, err)
	change := applications.BridgeChange{BridgeSettings: aBridge(h.org, "site").BridgeSettings}
	replace := func() error { return second(h.Applications.ReplaceBridge(ctx, eve, h.org, "site", change)) }
	hasPassword := func(want string) {
		t.Helper()
		stored, err := h.Applications.StoredBridgeSecrets(ctx, h.org, "site")
		check(t, err)
		if got := stored["password"].Reveal(); got != want {
			t.Errorf("the password is %q, want %q", got, want)
		}
	}
	check(t, replace())
	change.Address = "other.example.com:8883"
	wantCode(t, replace(), errs.Invalid)
	hasPassword("at the other broker")
	change.Routes[0].Direction = applications.BridgeIn
	for _, password := range []string{"another", ""} {
		change.Password = &password
		check(t, replace())
		hasPassword(password)
	}
	if !strings.Contains(strings.Join(h.records(t), " "), "bridge.update") {
		t.Error("the change is not on the record")
	}

	// Its rights follow its routes, and whoever changed it.
	g, err := h.Verifier.Verify(ctx, bridgeLogin(b, h.Verifier.BridgePass(b)))
	check(t, err)
	event := nameOf(t, "iot-2/type/t/id/d/evt/e/fmt/json")
	if g.Allow(auth.Publish, event) != nil || g.Receives(event) {
		t.Error("it has the rights for its old routes")
	}
	check(t, second(h.Members.SetMember(ctx, h.admin, h.org, "eve", members.MemberChange{Role: new("PD_READER_USER")})))
	if _, err := h.Verifier.Renew(ctx, g.Ref()); err == nil {
		t.Error("it has more rights than who changed it")
	}
	wantCode(t, replace(), errs.Denied)
}
