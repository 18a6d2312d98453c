package verify_test

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestChangesAreHeardFromTheCallOn(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	changes := w.Verifier.Changes(ctx)
	iamtest.Check(t, w.Devices.SetDeviceDisabled(ctx, w.Admin, org, "t", "d", true))
	for p, err := range changes {
		iamtest.Check(t, err)
		if p != (auth.Change{Principal: auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}}) {
			t.Fatal(p)
		}
		return
	}
	t.Fatal("no change was heard")
}
