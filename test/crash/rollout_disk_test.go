package crash

import (
	"net/http"
	"path/filepath"
	"testing"
)

// On a full disk, a device's result is either refused or kept through a crash.
func TestRolloutOnAFullDisk(t *testing.T) {
	t.Parallel()
	data := ramDisk(t, 400)
	d := newDesk(t, data)
	d.org, d.welcome = d.s.Org, d.s.Welcome
	d.api.Push(d.org, "firmware", "2", []byte("new image"))
	d.typed("rollout start firmware@2 --all --soak 0s --org "+d.org, "running")
	device := hawkBitDevice{d, "sensor:sensor-1", d.welcome.Device.Token}
	action := device.awaits("deploymentBase")
	device.calls("200 new image", http.MethodGet, device.base()+"/softwaremodules/firmware/artifacts/2", "")

	free := fill(t, filepath.Dir(data)+"/.", 0)
	const success = `{"status":{"execution":"closed","result":{"finished":"success"}}}`
	answer := d.answer(http.MethodPost, action+"/feedback", success, "Authorization", "TargetToken "+device.token)
	d.s.Kill()
	free()
	d.start()
	if answer != "200 " {
		device.closes(action, "success", "")
	}
	d.awaitRollout("done")
}
