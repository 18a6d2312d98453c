package ota

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// On a full disk, a device's result is either refused or kept through a crash.
func TestRolloutOnAFullDisk(t *testing.T) {
	t.Parallel()
	data := fixture.RAMDisk(t, 400)
	d := fixture.New(t, data)
	d.Org, d.Initial = d.Server.Org, d.Server.Welcome
	d.API.Push(d.Org, "firmware", "2", []byte("new image"))
	d.Typed("rollout start firmware@2 --all --soak 0s --org "+d.Org, "running")
	device := fixture.HawkBitDevice{Installation: d, Name: "sensor:sensor-1", Token: d.Initial.Device.Token}
	action := device.Awaits("deploymentBase")
	device.Calls("200 new image", http.MethodGet, device.Base()+"/softwaremodules/firmware/artifacts/2", "")

	free := fixture.Fill(t, filepath.Dir(data)+"/.", 0)
	const success = `{"status":{"execution":"closed","result":{"finished":"success"}}}`
	answer := d.Answer(http.MethodPost, action+"/feedback", success, "Authorization", "TargetToken "+device.Token)
	d.Server.Kill()
	free()
	d.Start()
	if answer != "200 " {
		device.Closes(action, "success", "")
	}
	awaitRollout(d, "done")
}
