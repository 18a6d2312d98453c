package clients

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata/config"
	"github.com/theupdateframework/go-tuf/v2/metadata/updater"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
)

// rollOut pushes a version of "firmware", starts its rollout, and returns the path of that.
func (o *org) rollOut(t *testing.T, version, fallback string, image []byte) string {
	t.Helper()
	o.api.Push(o.id, "firmware", version, image)
	var r keepmq.Rollout
	o.call(t, http.MethodPost, o.path("/rollouts"), keepmq.Plan{Artifact: "firmware", All: true, Soak: "0s", Fallback: fallback}, &r)
	return o.path("/rollouts/" + r.ID)
}

func (o *org) awaitRollout(t *testing.T, path, state, reason string) {
	t.Helper()
	require.EventuallyOK(t, timeout, "the rollout is "+state, func() error {
		var r keepmq.Rollout
		o.call(t, http.MethodGet, path, nil, &r)
		if r.State != state || !strings.Contains(r.Reason, reason) {
			return fmt.Errorf("the rollout is %s (%s) with %v", r.State, r.Reason, r.Devices)
		}
		return nil
	})
}

func TestRolloutToWatsonSDK(t *testing.T) {
	t.Parallel()
	s := start(t)
	o := s.org(t, "iot-2")
	account := o.sensors(t, "one")[0]
	o.api.Push(o.id, "firmware", "1", []byte("old"))
	path := o.rollOut(t, "2", "1", []byte("new")) // while the device is offline
	d := node(t, s, map[string]any{"test": "rollout", "device": account}, "-r", "./point.cjs", "manage.mjs")
	same(t, "download", compact(t, d.next("download")), `["2","new",true,403]`)
	var link string
	require.OK(t, json.Unmarshal(d.next("link"), &link))
	o.awaitRollout(t, path, "done", "")

	res, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: s.TLS(), DisableKeepAlives: true}}).Get(link)
	require.OK(t, err)
	defer res.Body.Close()
	same(t, "a used link", res.StatusCode, "403")
	for _, stored := range []string{"/requests", "/devices/sensor/one/management"} {
		var text json.RawMessage
		o.call(t, http.MethodGet, o.path(stored), nil, &text)
		if strings.Contains(string(text), link[len(link)-20:]) {
			t.Errorf("%s holds the link's secret", stored)
		}
	}

	o.call(t, http.MethodPost, path+"/control", keepmq.RolloutControl{Do: "back"}, nil)
	same(t, "way back", compact(t, d.next("download")), `["1","old",true,403]`)
	o.awaitRollout(t, path, "rolled_back", "")
	o.awaitRollout(t, o.rollOut(t, "3", "", []byte("bad")), "rolled_back", "not one for this device")
}

// makeSWU writes update.swu, which installs the file "installed" in /tmp.
const makeSWU = `set -e
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=vendor -keyout key.pem -out cert.pem \
	-addext keyUsage=digitalSignature -addext extendedKeyUsage=emailProtection
head -c 300000 /dev/urandom | tee expected >payload
echo "software = { version = \"2\"; hardware-compatibility = [\"1\"];
	files = ({ filename = \"payload\"; path = \"/tmp/installed\"; sha256 = \"$(sha256sum <payload | cut -c-64)\"; }); }" >sw-description
openssl cms -sign -in sw-description -out sw-description.sig -signer cert.pem -inkey key.pem -outform DER -nosmimecap -binary
printf '%s\n' sw-description sw-description.sig payload | cpio -o -H crc >update.swu
cp "$1" ca.pem
echo "globals: {}; suricatta: { cafile = \"ca.pem\"; };" >swupdate.cfg`

func TestRolloutToSWUpdate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if out, err := withOwnTmp(dir, "true").CombinedOutput(); err != nil {
		t.Skipf("SWUpdate needs a mount namespace: %v %s", err, out)
	}
	s := start(t)
	o := s.org(t, "iot-2")
	account := o.sensors(t, "one")[0]
	build := exec.Command("bash", "-c", makeSWU, "bash", s.CAFile)
	build.Dir, build.Stderr = dir, t.Output()
	require.OK(t, build.Run())
	image, err := os.ReadFile(filepath.Join(dir, "update.swu"))
	require.OK(t, err)
	hardware := "board:1"
	boot := func(more string) (stop func()) {
		c := withOwnTmp(dir, "stdbuf", "-oL", "swupdate", "-l", "2", "-f", "swupdate.cfg", "-k", "cert.pem", "-H", hardware, "-B", "none", "-p", "touch reboot",
			"-u", fmt.Sprintf("-u https://localhost:%d/hawkbit -t %s -i sensor:one -k %s%s", s.HTTPSPort, o.id, account.Password, more))
		c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = dir, t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
		c.Env = []string{"PATH=" + os.Getenv("PATH")}
		require.OK(t, c.Start())
		stop = sync.OnceFunc(func() {
			_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
			_ = c.Wait()
		})
		t.Cleanup(stop)
		return stop
	}

	path := o.rollOut(t, "2", "", image)
	stop := boot(" -c 2") // it confirms the action that it finds, before it has installed anything
	require.EventuallyOK(t, timeout, "the update asks for a reboot", func() error {
		_, err := os.Stat(filepath.Join(dir, "reboot"))
		return err
	})
	require.OK(t, exec.Command("cmp", dir+"/expected", dir+"/installed").Run())
	stop()
	var devices struct{ Items []keepmq.RolloutDevice }
	o.call(t, http.MethodGet, path+"/devices", nil, &devices)
	same(t, "before the reboot", devices.Items[0].State+" "+devices.Items[0].Runs, "updating ")
	stop = boot(" -c 2") // as after a good reboot
	o.awaitRollout(t, path, "done", "")
	stop()

	image[len(image)-2000]++
	path = o.rollOut(t, "3", "", image)
	stop = boot("")
	o.awaitRollout(t, path, "rolled_back", "HASH mismatch")
	stop()

	hardware = "board:9"
	path = o.rollOut(t, "4", "", image)
	boot("")
	require.EventuallyOK(t, timeout, "the device refuses the update", func() error {
		o.call(t, http.MethodGet, path+"/devices", nil, &devices)
		if reason := devices.Items[0].Reason; !strings.Contains(reason, "not compatible with hardware") {
			return fmt.Errorf("the reason is %q", reason)
		}
		return nil
	})
}

type withToken struct {
	*http.Transport
	token string
}

func (w withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+w.token)
	return w.Transport.RoundTrip(r)
}

// go-tuf's updater knows only the first root, and follows new versions, new keys and a quarantine.
func TestTUFClient(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	o := s.org(t, "plain")
	var keys []ed25519.PrivateKey
	rotate := func() string {
		var online keepmq.ArtifactKey
		o.call(t, http.MethodPost, o.path("/artifact-keys"), nil, &online)
		_, key, _ := ed25519.GenerateKey(nil)
		keys = append([]ed25519.PrivateKey{key}, keys...)
		root, err := tuf.NewRoot(int64(len(keys)), time.Now().AddDate(1, 0, 0), online.Public, keys...)
		require.OK(t, err)
		o.call(t, http.MethodPost, o.path("/artifact-roots"), keepmq.ArtifactRoot{Root: root}, nil)
		return root
	}
	var token keepmq.NewDownloadToken
	o.call(t, http.MethodPost, o.path("/artifact-tokens"), map[string]string{"names": "*"}, &token)
	base := fmt.Sprintf("https://localhost:%d/ota/%s", s.HTTPSPort, o.id)
	c, err := config.New(base+"/tuf", []byte(rotate()))
	require.OK(t, err)
	c.LocalMetadataDir, c.LocalTargetsDir, c.RemoteTargetsURL = dir, dir, base+"/files"
	transport := &http.Transport{TLSClientConfig: s.TLS(), DisableKeepAlives: true}
	require.OK(t, c.SetDefaultFetcherHTTPClient(&http.Client{Transport: withToken{transport, token.Token}}))
	fetch := func(target string) string {
		u, err := updater.New(c)
		require.OK(t, err)
		require.OK(t, u.Refresh())
		info, err := u.GetTargetInfo(target)
		if err != nil {
			return "unsigned"
		}
		_, content, err := u.DownloadTarget(info, "", "")
		require.OK(t, err)
		return string(content)
	}
	o.api.Push(o.id, "firmware", "1.0+a", []byte("one"))
	same(t, "the first version", fetch("firmware/1.0+a"), "one")
	rotate()
	o.api.Push(o.id, "firmware", "2", []byte("two"))
	same(t, "after new keys", fetch("firmware/2"), "two")
	o.call(t, http.MethodPost, o.path("/artifacts/firmware/2/quarantine"), struct{}{}, nil)
	same(t, "quarantined", fetch("firmware/2"), "unsigned")
}
