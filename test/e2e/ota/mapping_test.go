package ota

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A device that its topics have made known takes part in a rollout, once it has a token.
func TestRolloutToAMappedDevice(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Keepmq("Events", "type", "create", "meter", "--events", "site/{device}/data")
	d.HasMeters(d.SendMeters(1, 2))
	var rotated struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/plain1/devices/meter/m1/token", struct{}{}, &rotated)
	d.API.Push(d.Org, "firmware", "2", []byte("new image"))
	d.Typed("rollout start firmware@2 --type meter --soak 0s", "running")
	device := fixture.HawkBitDevice{Installation: d, Name: "meter:m1", Token: rotated.Token}
	action := device.Awaits("deploymentBase")
	device.Calls("200 new image", http.MethodGet, device.Base()+"/softwaremodules/firmware/artifacts/2", "")
	device.Closes(action, "success", "")
	awaitRollout(d, "done")
}
