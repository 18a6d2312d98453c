package devices_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
)

// numberedDevices returns n devices of the type t.
func numberedDevices(n int) []devices.NewDevice {
	all := make([]devices.NewDevice, n)
	for i := range all {
		all[i].Device = records.Device{Type: "t", ID: fmt.Sprint("d-", i)}
	}
	return all
}

// wantToken checks that a device can sign in with a token, as a password and with SCRAM.
func wantToken(t *testing.T, w *iamtest.World, org auth.OrgID, id string, token secret.String) {
	t.Helper()
	login := iamtest.DeviceLogin(org, "t:"+id, token)
	_, err := w.Verifier.Verify(t.Context(), login)
	require.OK(t, err)
	login.Password, login.HasPassword = secret.String{}, false
	require.OK(t, w.SCRAM(t, login, login.Username, token.Reveal()))
}

// Keys are derived in parallel, and written in several transactions.
func TestImportGivesEachDeviceItsOwnTokenAndRecord(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	all := numberedDevices(210)
	all[3].Token = secret.New("a-chosen-token")
	all[7].Token = secret.New("aaaaaaaaaa") // too weak
	all[8].Type = "unknown"
	all[150].ID = all[5].ID
	recordsBefore := w.Count(t, "audit_event")
	outcomes, err := w.Devices.ImportDevices(t.Context(), w.Admin, org, all, devices.ImportOptions{})
	require.OK(t, err)

	iamtest.WantCode(t, outcomes[7].Err, errs.Invalid)
	iamtest.WantCode(t, outcomes[8].Err, errs.NotFound)
	if again := outcomes[150]; !again.Existed || again.Err != nil || again.Token.Reveal() != "" {
		t.Errorf("the second row of one device: %+v", again)
	}
	wantToken(t, w, org, "d-3", all[3].Token)
	for _, i := range []int{0, 5, 9, 99, 100, 151, 209} {
		wantToken(t, w, org, all[i].ID, outcomes[i].Token)
	}
	made, recorded := w.Count(t, "device")-1, w.Count(t, "audit_event")-recordsBefore
	if made != 207 || recorded != made {
		t.Errorf("%d devices were made and %d recorded, want 207", made, recorded)
	}
}

func TestImportWithoutSCRAM(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	all := numberedDevices(3)
	all[1].Token = secret.New("a-chosen-token")
	all[2].Token = secret.New("aaaaaaaaaa") // too weak
	for i := range all {
		all[i].NoSCRAM = true
	}
	outcomes, err := w.Devices.ImportDevices(t.Context(), w.Admin, org, all, devices.ImportOptions{})
	require.OK(t, err)
	iamtest.WantCode(t, outcomes[2].Err, errs.Invalid)
	for i, token := range []secret.String{outcomes[0].Token, all[1].Token} {
		login := iamtest.DeviceLogin(org, "t:"+all[i].ID, token)
		_, err := w.Verifier.Verify(t.Context(), login)
		require.OK(t, err)
		login.Password, login.HasPassword = secret.String{}, false
		iamtest.WantCode(t, w.SCRAM(t, login, login.Username, token.Reveal()), errs.Unauthenticated)
	}
	if !strings.Contains(w.Log.String(), refusals.ErrNoSCRAM.Error()) {
		t.Error("the log does not say why SCRAM was refused")
	}
	require.OK(t, sealed.Unseal(t.Context(), w.DB.DB))
	if n := w.Count(t, `audit_event WHERE record LIKE '%"scram":false%'`); n != 2 {
		t.Errorf("%d audit records say that a token has no SCRAM keys, want 2", n)
	}
}

func TestImportKeepsTheTokensOfExistingDevices(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	token := w.NewDevice(t, records.Device{Org: org, Type: "t", ID: "d-0",
		Details: records.Details{Info: records.DeviceInfo{Model: "old", SerialNumber: "4711"}}})
	all := numberedDevices(2)
	all[0].Info.Model, all[0].Token = "new", secret.New("another-token")
	for _, c := range []struct {
		options devices.ImportOptions
		model   string
		devices int
	}{
		{devices.ImportOptions{Update: true, DryRun: true}, "old", 2},
		{devices.ImportOptions{}, "old", 3},
		{devices.ImportOptions{Update: true}, "new", 3},
	} {
		outcomes, err := w.Devices.ImportDevices(t.Context(), w.Admin, org, all, c.options)
		require.OK(t, err)
		if got := outcomes[0]; !got.Existed || got.Updated != c.options.Update || got.Token.Reveal() != "" {
			t.Errorf("%+v: %+v", c.options, got)
		}
		d, err := w.Devices.Device(t.Context(), w.Admin, org, "t", "d-0")
		require.OK(t, err)
		if n := w.Count(t, "device"); d.Info.Model != c.model || d.Info.SerialNumber != "4711" || n != c.devices {
			t.Errorf("%+v: %d devices, the first with %+v", c.options, n, d.Info)
		}
		wantToken(t, w, org, "d-0", token)
	}
}

func TestImportStopsAtAFailedCommit(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	recordsBefore := w.Count(t, "audit_event")
	w.DB.FailCommits(errors.New("the disk is full"))
	outcomes, err := w.Devices.ImportDevices(t.Context(), w.Admin, org, numberedDevices(210), devices.ImportOptions{})
	require.OK(t, err)
	for i, o := range outcomes {
		iamtest.WantCode(t, o.Err, errs.Unavailable)
		if tried := i < 100; o.Unconfirmed != tried {
			t.Fatalf("device %d: unconfirmed is %t", i, o.Unconfirmed)
		}
	}
	if w.Count(t, "device") != 1 || w.Count(t, "audit_event") != recordsBefore {
		t.Error("something was written")
	}
}
