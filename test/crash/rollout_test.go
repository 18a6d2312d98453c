package crash

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/server"
)

func (d *desk) awaitRollout(state string) {
	d.t.Helper()
	d.await("the rollout is "+state, func() bool {
		var l struct{ Items []keepmq.Rollout }
		d.api.Call(http.MethodGet, "/orgs/"+d.org+"/rollouts", nil, &l)
		return l.Items[0].State == state
	})
}

// Devices update as an ESP32 does, one raises an alarm, and it goes back across a crash.
func TestRolloutOverHTTPS(t *testing.T) {
	t.Parallel()
	d := newFleetDesk(t)
	as := func(device, token string, more ...string) []string {
		return append(more, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(device+":"+token)))
	}
	var other struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices", map[string]string{"type": "sensor", "id": "two"}, &other)
	one, two := as("sensor:sensor-1", d.welcome.Device.Token), as("sensor:two", other.Token)
	d.api.Push(d.org, "firmware", "2.3.0", []byte("old image"))
	d.api.Push(d.org, "firmware", "2.4.0", []byte("new image"))
	d.typed("group create greenhouses", "")
	d.typed("group add greenhouses sensor:sensor-1 sensor:two", "")
	d.typed("alarm create Hot --channel celsius --above 30", "Rule")
	d.typed("rollout start firmware@2.4.0 --group greenhouses --phases 1%,10%,100%", `1 of 3 \(1, 1, 2 devices\)`)
	d.typed("rollout pause", "paused")
	d.get("204", "update/firmware?version=2.3.0", one...)
	d.typed("rollout resume", "running")

	d.get("401", "update/firmware", as("sensor:sensor-1", other.Token)...)
	d.get("401", "/ota/plain1/update/firmware", one...)
	d.get("401", "/hawkbit/"+d.org+"/controller/v1/sensor:sensor-1", two...)
	d.get(`200 .*"size":9,.*/files/firmware/2.4.0"`, "update/firmware?version=2.3.0", one...)
	d.get("304", "update/firmware/file", two...)
	d.get("403", "files/firmware/2.4.0", two...)
	d.get("403", "files/firmware/2.3.0", one...)
	d.get("206 new$", "update/firmware/file", append(one, "Range", "bytes=0-2")...)
	d.s.Kill()
	d.start()
	d.get("206  image$", "files/firmware/2.4.0", append(one, "Range", "bytes=3-")...)
	d.get("304", "update/firmware/file", append(one, "x-ESP32-version", "2.4.0")...)
	d.typed("rollout status", "1 watching, 1 waiting\nWaits for: +devices to stay healthy for 10m")
	d.typed("artifact delete firmware@2.3.0 --yes", "an open rollout needs")

	d.send(`{"celsius":45}`)
	d.awaitRollout("rolling_back")
	d.s.Kill()
	d.start()
	d.get("200 old image", "update/firmware/file?version=2.4.0", one...)
	if got := d.answer(http.MethodPost, "update/firmware", `{"version":"2.3.0","status":"success"}`, one...); got != "204 " {
		t.Fatal(got)
	}
	d.typed("rollout status --wait", `(?s)1 reverted, 1 skipped.*sensor:sensor-1 +reverted +raised the alarm "Hot".*is rolled back`)
	d.typed("device show sensor sensor-1", `Runs: +firmware@2\.3\.0`)
	d.typed("rollout resume", "cannot resume")
	d.typed("alert list", "rollout.stopped")
	d.api.Call(http.MethodPatch, "/orgs/"+d.org+"/devices/sensor/two", map[string]bool{"disabled": true}, nil)
	d.get("401", "update/firmware", two...)
}

func TestEdgeUpdatesItself(t *testing.T) {
	t.Parallel()
	d, name := newFleetDesk(t), "keepmq-"+runtime.GOOS+"-"+runtime.GOARCH
	var enrolment struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	d.typed("artifact root create", "root key")
	d.typed("artifact root create --org plain1", "root key")
	agent := func(trusted string) *exec.Cmd {
		c := exec.Command(server.Program(t), "edge", "--server", fmt.Sprint("https://localhost:", d.s.HTTPSPort), "--broker", d.mqtt, "--ca", d.s.CAFile,
			"--dir", "edge", "--token-stdin", "--update-root", "keepmq/artifacts/"+trusted+".root.json")
		c.Dir, c.Stdin = d.home, strings.NewReader(enrolment.Token+"\n")
		return c
	}
	// A version is a script that leaves a mark and becomes the real agent, which saves copying 100 MB.
	rollOut := func(version, first string) {
		d.api.Push(d.org, name, version, fmt.Appendf(nil, "#!/bin/sh\n%s\nprintf %s >running\nexec %s \"$@\"\n", first, version, server.Program(t)))
		d.api.Call(http.MethodPost, "/orgs/"+d.org+"/rollouts", keepmq.Plan{Artifact: name, Devices: []string{"sensor:sensor-1"}, Soak: "0s"}, nil)
	}
	ends := func(trusted, state, reason, running string) {
		t.Helper()
		defer d.daemon(agent(trusted))()
		d.awaitRollout(state)
		d.typed("rollout status", reason)
		if d.read("running") != running {
			t.Fatalf("version %s runs, want %s", d.read("running"), running)
		}
	}
	d.file("running", "installed")
	rollOut("1", "")
	ends("plain1", "rolled_back", "do not match the trusted root", "installed")
	rollOut("2", "")
	ends(d.org, "done", "1 healthy", "2")
	rollOut("3", "exit 1")
	ends(d.org, "rolled_back", "does not run as an agent", "2")

	rollOut("4", `case "$*" in *--help) ;; *) exit 7;; esac`)
	for range 3 { // as a service manager would
		c := agent(d.org)
		d.daemon(c)
		late := time.AfterFunc(patience, func() { _ = c.Process.Kill() })
		err := c.Wait()
		if !late.Stop() || c.ProcessState.ExitCode() != 7 {
			t.Fatalf("the version on trial did not run: %v", err)
		}
	}
	ends(d.org, "rolled_back", "ended 3 times", "2")

	rollOut("5", "")
	ends(d.org, "done", "1 healthy", "5")
	d.typed("rollout back", "rolling back")
	ends(d.org, "rolled_back", "1 reverted", "2")
}
