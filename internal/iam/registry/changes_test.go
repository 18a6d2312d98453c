package registry

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestChangesAreHeardFromTheCallOn(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	changes := w.Verifier.Changes(ctx)
	check(t, w.Devices.SetDeviceDisabled(ctx, w.admin, org, "t", "d", true))
	for p, err := range changes {
		check(t, err)
		if p != (auth.Change{Principal: auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}}) {
			t.Fatal(p)
		}
		return
	}
	t.Fatal("no change was heard")
}
