package verify_test

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A gateway registers what is new, of a type that is there, if it may; and what
// it registers is its own, and nobody's to connect as.
func TestRegister(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	token := w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "one", Registers: true})
	w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "two"})
	w.NewDevice(t, records.Device{Org: org, Type: "t", ID: "of-two", Gateway: "g:two"})
	grant := func() *auth.Grant {
		t.Helper()
		g, err := w.Verifier.Verify(ctx, iamtest.Login("g:"+string(org)+":g:one", verify.UserDeviceToken, token))
		iamtest.Check(t, err)
		return g
	}
	event := func(typ, id string) string { return "iot-2/type/" + typ + "/id/" + id + "/evt/e/fmt/json" }
	may := func(s string) bool {
		n, err := topic.ParseName(s)
		iamtest.Check(t, err)
		return grant().Allow(auth.Publish, n) == nil
	}
	ref := grant().Ref()
	if may(event("t", "new")) {
		t.Fatal("before it is registered")
	}
	before := len(w.Records(t))
	reader := w.Core().Feed.Subscribe()
	iamtest.Check(t, w.Verifier.Register(ctx, ref, event("t", "new")))
	if got := w.Records(t)[before:]; len(got) != 1 || got[0] != "device.register" {
		t.Errorf("records %q", got)
	}
	told := map[string]bool{}
	for len(reader.C) > 0 {
		c := <-reader.C
		told[c.Principal.String()] = true
	}
	w.Core().Feed.Unsubscribe(reader)
	if !told["gateway:"+string(org)+":g:one"] {
		t.Errorf("told about %v", told)
	}
	if !may(event("t", "new")) || may(event("t", "other")) {
		t.Error("after it is registered")
	}
	d, err := w.Devices.Device(ctx, w.Admin, org, "t", "new")
	iamtest.Check(t, err)
	if d.Gateway != "g:one" || d.Class != records.ClassDevice || d.Registers {
		t.Errorf("registered %+v", d)
	}
	if _, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:new", token)); errs.CodeOf(err) != errs.Unauthenticated {
		t.Errorf("with the gateway's token: %v", err)
	}
	// What must not be: all of it looks the same to the gateway.
	for name, s := range map[string]string{
		"its own again": event("t", "new"), "free": event("t", "d"), "another's": event("t", "of-two"), "no type": event("nope", "x"),
		"a gateway": event("g", "three"), "itself": event("g", "one"), "a wildcard": event("t", "+"), "no device": "iot-2/app/x", "a name": event("t", "a b"),
	} {
		if err := w.Verifier.Register(ctx, ref, s); errs.CodeOf(err) != errs.Denied {
			t.Errorf("%s: %v", name, err)
		}
	}
	if d, err := w.Devices.Device(ctx, w.Admin, org, "t", "of-two"); err != nil || d.Gateway != "g:two" {
		t.Errorf("another's device went over: %+v, %v", d, err)
	}
	two, err := w.Verifier.Renew(ctx, ref)
	iamtest.Check(t, err)
	other := two.Ref()
	other.Principal.ID = "g:two"
	if err := w.Verifier.Register(ctx, other, event("t", "x")); err == nil {
		t.Error("with the reference of another")
	}
	// It ends with the right to it, and with the gateway.
	iamtest.Check(t, w.Devices.SetDeviceRegisters(ctx, w.Admin, org, "g", "one", false))
	if err := w.Verifier.Register(ctx, ref, event("t", "x")); errs.CodeOf(err) != errs.Denied || grant().Registrar() {
		t.Errorf("not any more: %v", err)
	}
	iamtest.Check(t, w.Devices.SetDeviceRegisters(ctx, w.Admin, org, "g", "one", true))
	iamtest.Check(t, w.Devices.SetDeviceDisabled(ctx, w.Admin, org, "g", "one", true))
	if err := w.Verifier.Register(ctx, ref, event("t", "x")); err == nil {
		t.Error("disabled")
	}
	iamtest.Check(t, w.Devices.SetDeviceDisabled(ctx, w.Admin, org, "g", "one", false))
	iamtest.WantCode(t, w.Devices.SetDeviceRegisters(ctx, w.Admin, org, "t", "d", true), errs.Invalid)
	if _, _, err := w.Devices.CreateDevice(ctx, w.Admin, records.Device{Org: org, Type: "t", ID: "x", Registers: true}); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("a device that registers: %v", err)
	}
	if _, err := w.Devices.Device(ctx, w.Admin, org, "t", "x"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("x is there: %v", err)
	}
	w.DB.Fail(iamtest.ErrDisk)
	if err := w.Verifier.Register(ctx, ref, event("t", "x")); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("without a store: %v", err)
	}
	w.DB.Fail(nil)
}

// A gateway cannot fill the organisation with devices.
func TestRegisterIsBoundedInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	token := w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "one", Registers: true})
	g, err := w.Verifier.Verify(ctx, iamtest.Login("g:"+string(org)+":g:one", verify.UserDeviceToken, token))
	iamtest.Check(t, err)
	iamtest.Check(t, iamtest.Second(w.Limits.SetOrgLimits(ctx, w.Admin, org, map[string]any{"org.gateway_devices": 10})))
	for i := range 10 {
		iamtest.Check(t, w.Verifier.Register(ctx, g.Ref(), fmt.Sprintf("iot-2/type/t/id/d%d/evt/e/fmt/f", i)))
	}
	iamtest.WantCode(t, w.Verifier.Register(ctx, g.Ref(), "iot-2/type/t/id/more/evt/e/fmt/f"), errs.Exhausted)
	if used, err := w.Devices.MostAttached(ctx, org); err != nil || used != 10 {
		t.Errorf("it uses %d: %v", used, err)
	}
	iamtest.Check(t, w.Devices.DeleteDevice(ctx, w.Admin, org, "t", "d7"))
	iamtest.Check(t, w.Verifier.Register(ctx, g.Ref(), "iot-2/type/t/id/more/evt/e/fmt/f"))
}

func TestRegisteredDeviceInheritsMetadata(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	org, _ := w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	const stated = `{"site":"graz"}`
	token := w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "one", Registers: true,
		Details: records.Details{Metadata: `{"site":"linz"}`}, StatedMetadata: stated}) // it has reported another site
	g, err := w.Verifier.Verify(ctx, iamtest.Login("g:"+string(org)+":g:one", verify.UserDeviceToken, token))
	iamtest.Check(t, err)
	iamtest.Check(t, w.Verifier.Register(ctx, g.Ref(), "iot-2/type/t/id/new/evt/e/fmt/json"))
	if d, err := w.Devices.Device(ctx, w.Admin, org, "t", "new"); err != nil || d.Metadata != stated {
		t.Errorf("it has %s: %v", d.Metadata, err)
	}
}
