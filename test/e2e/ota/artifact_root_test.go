package ota

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/theupdateframework/go-tuf/v2/metadata/config"
	"github.com/theupdateframework/go-tuf/v2/metadata/updater"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A tufDevice is go-tuf's updater, which keeps the metadata that it has verified.
type tufDevice struct {
	dir, token string
	transport  http.RoundTripper
}

func (x tufDevice) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.RawQuery = strings.TrimPrefix(x.token, "?")
	return x.transport.RoundTrip(r)
}

// newTUFDevice returns a device that has followed the server to its newest root.
func newTUFDevice(d *fixture.Installation, token string) tufDevice {
	d.T.Helper()
	x := tufDevice{d.T.TempDir(), token, &http.Transport{TLSClientConfig: d.Server.TLS(), DisableKeepAlives: true}}
	require.OK(d.T, os.WriteFile(filepath.Join(x.dir, "root.json"), []byte(d.Read("keepmq/artifacts/"+d.Org+".root.json")), 0o600))
	require.OK(d.T, x.refresh(d))
	return x
}

func (x tufDevice) refresh(d *fixture.Installation) error {
	root, err := os.ReadFile(filepath.Join(x.dir, "root.json"))
	require.OK(d.T, err)
	c, err := config.New(fmt.Sprintf("https://localhost:%d/ota/%s/tuf", d.Server.HTTPSPort, d.Org), root)
	require.OK(d.T, err)
	c.LocalMetadataDir, c.LocalTargetsDir = x.dir, x.dir
	require.OK(d.T, c.SetDefaultFetcherHTTPClient(&http.Client{Transport: x}))
	u, err := updater.New(c)
	require.OK(d.T, err)
	return u.Refresh()
}

// backedUp makes a backup, and returns a copy of it that later backups do not change.
func backedUp(d *fixture.Installation, place string) string {
	d.T.Helper()
	d.Typed("backup create --to "+place, "Last backup")
	frozen := d.T.TempDir()
	require.OK(d.T, os.CopyFS(frozen, os.DirFS(place)))
	return frozen
}

func TestTUFDevicesAfterARestore(t *testing.T) {
	t.Parallel()
	d, usb := fixture.New(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	oldKey, newKey := filepath.Join(d.Home, "old.key"), filepath.Join(d.Home, "new.key")
	_, token := downloadToken(d, keepmq.TokenTerms{})
	d.Typed("backup key", "Public key")
	unsigned := backedUp(d, usb)
	d.Typed("artifact root create --out "+oldKey, "root key")
	signed := backedUp(d, usb)
	for n := range 30 { // more than one change a second
		d.API.Push(d.Org, "firmware", fmt.Sprint(n), []byte("image"))
	}
	devices := []tufDevice{newTUFDevice(d, token)}
	d.Typed("artifact root renew "+oldKey, "Root 2 is in use. Devices follow it by themselves")
	devices = append(devices, newTUFDevice(d, token))
	d.Typed("artifact root renew --out "+newKey+" "+oldKey, "Root 3 is in use")
	devices = append(devices, newTUFDevice(d, token))
	signatures := d.File("kept.tuf.json", d.Read("keepmq/artifacts/plain1.tuf.json"))

	// follow refreshes a copy of each device, and says which of them succeed.
	follow := func(r *fixture.Installation, want string) {
		t.Helper()
		var got []bool
		for _, x := range devices {
			original := x.dir
			x.dir = t.TempDir()
			require.OK(t, os.CopyFS(x.dir, os.DirFS(original)))
			got = append(got, x.refresh(r) == nil)
		}
		if fmt.Sprint(got) != want {
			t.Fatalf("the devices with roots 1, 2 and 3 refresh: %v, want %s", got, want)
		}
	}
	const all = "[true true true]"

	// Nothing tells of the lost roots, and no device has asked yet.
	r := d.Restored(signed, nil).OnAnotherMachine()
	r.Typed("artifact root status", "A backup was restored")
	r.Typed("artifact root renew "+newKey, "(?s)root is refused.*name the new key and then the earlier ones")
	r.Typed("artifact root renew "+newKey+" "+oldKey, "Root 5 is in use. Devices follow it, also from a root that a restore has lost")
	follow(r, all)
	r.Typed("artifact root renew "+newKey, "Root 6 is in use. Devices follow it by themselves")
	r.Server.Stop()

	// Devices are noticed, and the old key is not needed with the lost roots at hand.
	r = d.Restored(signed, nil).OnAnotherMachine()
	follow(r, "[true false false]")
	r.Typed("alert list", "artifact.root_lost")
	r.Typed("artifact root status", "A device trusts root 3, but the server's newest is 1")
	r.Typed("artifact root renew --signatures "+signatures+" "+newKey, "Root 5 is in use")
	follow(r, all)
	r.Typed("artifact root status", `^Root: +5\nExpires: .*\n$`)
	r.Server.Stop()

	// The owner renews with the replaced key by mistake, and corrects that.
	r = d.Restored(signed, nil).OnAnotherMachine()
	r.Typed("artifact root renew "+oldKey, "Root 5 is in use.*replaced the root key")
	follow(r, "[true true false]")
	misled := devices[0]
	misled.dir = t.TempDir()
	require.OK(t, os.CopyFS(misled.dir, os.DirFS(devices[0].dir)))
	require.OK(t, misled.refresh(r))
	r.Typed("artifact root delete --yes", "")
	r.Typed("artifact root renew --signatures "+signatures+" "+newKey+" "+oldKey, "is in use")
	follow(r, all)
	if misled.refresh(r) != nil { // it has followed the mistake, and is ahead now
		r.Typed("artifact root renew "+newKey+" "+oldKey, "is in use")
	}
	require.OK(t, misled.refresh(r))
	r.Server.Stop()

	// The backup has no root at all. A push must not make another one.
	r = d.Restored(unsigned, nil)
	r.Typed("artifact push firmware 1 "+d.File("firmware.bin", "image"), "without the root that devices trust; bring it back")
	follow(r, "[false false false]")
	r.Typed("artifact root renew "+newKey, "Root 4 is in use")
	follow(r, all)
}

func TestEdgeAgentAfterARestore(t *testing.T) {
	t.Parallel()
	d, name := fixture.NewFleet(t), "keepmq-"+runtime.GOOS+"-"+runtime.GOARCH
	var enrolment struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	d.Typed("artifact root create --out root.key", "root key")
	d.Typed("backup key", "Public key")
	backup := backedUp(d, t.TempDir())
	d.Typed("artifact root renew root.key", "Root 2")
	d.File("root.json", d.Read("keepmq/artifacts/"+d.Org+".root.json"))

	r := d.Restored(backup, nil)
	r.API.Push(r.Org, name, "2", fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\"\n", server.Program(t)))
	r.API.Call(http.MethodPost, "/orgs/"+r.Org+"/rollouts", keepmq.Plan{Artifact: name, Devices: []string{"sensor:sensor-1"}, Soak: "0s"}, nil)
	agent := func() (stop func()) {
		c := exec.Command(server.Program(t), "edge", "--server", fmt.Sprint("https://localhost:", r.Server.HTTPSPort), "--broker", r.Broker,
			"--ca", r.Server.CAFile, "--dir", "edge", "--token-stdin", "--update-root", "root.json")
		c.Dir, c.Stdin = r.Home, strings.NewReader(enrolment.Token+"\n")
		return r.Daemon(c)
	}
	stop := agent()
	r.Await("the agent is noticed", func() bool { return strings.Contains(r.Alert(r.Org, "artifact.root_lost"), "trusts root 2") })
	r.Typed("artifact root renew root.key", "Root 5")
	stop()
	defer agent()() // a new start saves the wait for its next poll
	awaitRollout(r, "done")
}
