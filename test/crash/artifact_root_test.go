package crash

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
	"github.com/keepmq/keepmq/test/server"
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
func (d *desk) newTUFDevice(token string) tufDevice {
	d.t.Helper()
	x := tufDevice{d.t.TempDir(), token, &http.Transport{TLSClientConfig: d.s.TLS(), DisableKeepAlives: true}}
	d.must(os.WriteFile(filepath.Join(x.dir, "root.json"), []byte(d.read("keepmq/artifacts/"+d.org+".root.json")), 0o600))
	d.must(x.refresh(d))
	return x
}

func (x tufDevice) refresh(d *desk) error {
	root, err := os.ReadFile(filepath.Join(x.dir, "root.json"))
	d.must(err)
	c, err := config.New(fmt.Sprintf("https://localhost:%d/ota/%s/tuf", d.s.HTTPSPort, d.org), root)
	d.must(err)
	c.LocalMetadataDir, c.LocalTargetsDir = x.dir, x.dir
	d.must(c.SetDefaultFetcherHTTPClient(&http.Client{Transport: x}))
	u, err := updater.New(c)
	d.must(err)
	return u.Refresh()
}

// onAnotherMachine returns a desk that has saved no roots.
func (d *desk) onAnotherMachine() *desk {
	other := *d
	other.home = d.t.TempDir()
	return &other
}

// backedUp makes a backup, and returns a copy of it that later backups do not change.
func (d *desk) backedUp(place string) string {
	d.t.Helper()
	d.typed("backup create --to "+place, "Last backup")
	frozen := d.t.TempDir()
	d.must(os.CopyFS(frozen, os.DirFS(place)))
	return frozen
}

func TestTUFDevicesAfterARestore(t *testing.T) {
	t.Parallel()
	d, usb := newDesk(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	oldKey, newKey := filepath.Join(d.home, "old.key"), filepath.Join(d.home, "new.key")
	_, token := d.token(keepmq.TokenTerms{})
	d.typed("backup key", "Public key")
	unsigned := d.backedUp(usb)
	d.typed("artifact root create --out "+oldKey, "root key")
	signed := d.backedUp(usb)
	for n := range 30 { // more than one change a second
		d.api.Push(d.org, "firmware", fmt.Sprint(n), []byte("image"))
	}
	devices := []tufDevice{d.newTUFDevice(token)}
	d.typed("artifact root renew "+oldKey, "Root 2 is in use. Devices follow it by themselves")
	devices = append(devices, d.newTUFDevice(token))
	d.typed("artifact root renew --out "+newKey+" "+oldKey, "Root 3 is in use")
	devices = append(devices, d.newTUFDevice(token))
	signatures := d.file("kept.tuf.json", d.read("keepmq/artifacts/plain1.tuf.json"))

	// follow refreshes a copy of each device, and says which of them succeed.
	follow := func(r *desk, want string) {
		t.Helper()
		var got []bool
		for _, x := range devices {
			original := x.dir
			x.dir = t.TempDir()
			d.must(os.CopyFS(x.dir, os.DirFS(original)))
			got = append(got, x.refresh(r) == nil)
		}
		if fmt.Sprint(got) != want {
			t.Fatalf("the devices with roots 1, 2 and 3 refresh: %v, want %s", got, want)
		}
	}
	const all = "[true true true]"

	// Nothing tells of the lost roots, and no device has asked yet.
	r := d.restored(signed, nil).onAnotherMachine()
	r.typed("artifact root status", "A backup was restored")
	r.typed("artifact root renew "+newKey, "(?s)root is refused.*name the new key and then the earlier ones")
	r.typed("artifact root renew "+newKey+" "+oldKey, "Root 5 is in use. Devices follow it, also from a root that a restore has lost")
	follow(r, all)
	r.typed("artifact root renew "+newKey, "Root 6 is in use. Devices follow it by themselves")
	r.s.Stop()

	// Devices are noticed, and the old key is not needed with the lost roots at hand.
	r = d.restored(signed, nil).onAnotherMachine()
	follow(r, "[true false false]")
	r.typed("alert list", "artifact.root_lost")
	r.typed("artifact root status", "A device trusts root 3, but the server's newest is 1")
	r.typed("artifact root renew --signatures "+signatures+" "+newKey, "Root 5 is in use")
	follow(r, all)
	r.typed("artifact root status", `^Root: +5\nExpires: .*\n$`)
	r.s.Stop()

	// The owner renews with the replaced key by mistake, and corrects that.
	r = d.restored(signed, nil).onAnotherMachine()
	r.typed("artifact root renew "+oldKey, "Root 5 is in use.*replaced the root key")
	follow(r, "[true true false]")
	misled := devices[0]
	misled.dir = t.TempDir()
	d.must(os.CopyFS(misled.dir, os.DirFS(devices[0].dir)))
	d.must(misled.refresh(r))
	r.typed("artifact root delete --yes", "")
	r.typed("artifact root renew --signatures "+signatures+" "+newKey+" "+oldKey, "is in use")
	follow(r, all)
	if misled.refresh(r) != nil { // it has followed the mistake, and is ahead now
		r.typed("artifact root renew "+newKey+" "+oldKey, "is in use")
	}
	d.must(misled.refresh(r))
	r.s.Stop()

	// The backup has no root at all. A push must not make another one.
	r = d.restored(unsigned, nil)
	r.typed("artifact push firmware 1 "+d.file("firmware.bin", "image"), "without the root that devices trust; bring it back")
	follow(r, "[false false false]")
	r.typed("artifact root renew "+newKey, "Root 4 is in use")
	follow(r, all)
}

func TestEdgeAgentAfterARestore(t *testing.T) {
	t.Parallel()
	d, name := newFleetDesk(t), "keepmq-"+runtime.GOOS+"-"+runtime.GOARCH
	var enrolment struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	d.typed("artifact root create --out root.key", "root key")
	d.typed("backup key", "Public key")
	backup := d.backedUp(t.TempDir())
	d.typed("artifact root renew root.key", "Root 2")
	d.file("root.json", d.read("keepmq/artifacts/"+d.org+".root.json"))

	r := d.restored(backup, nil)
	r.api.Push(r.org, name, "2", fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\"\n", server.Program(t)))
	r.api.Call(http.MethodPost, "/orgs/"+r.org+"/rollouts", keepmq.Plan{Artifact: name, Devices: []string{"sensor:sensor-1"}, Soak: "0s"}, nil)
	agent := func() (stop func()) {
		c := exec.Command(server.Program(t), "edge", "--server", fmt.Sprint("https://localhost:", r.s.HTTPSPort), "--broker", r.mqtt, "--ca", r.s.CAFile,
			"--dir", "edge", "--token-stdin", "--update-root", "root.json")
		c.Dir, c.Stdin = r.home, strings.NewReader(enrolment.Token+"\n")
		return r.daemon(c)
	}
	stop := agent()
	r.await("the agent is noticed", func() bool { return strings.Contains(r.alert(r.org, "artifact.root_lost"), "trusts root 2") })
	r.typed("artifact root renew root.key", "Root 5")
	stop()
	defer agent()() // a new start saves the wait for its next poll
	r.awaitRollout("done")
}
