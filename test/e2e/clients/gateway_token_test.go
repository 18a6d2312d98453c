package clients

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"

	"github.com/keepmq/keepmq/internal/base/require"
)

// SWUpdate installs with a gateway token, under a controller ID of Zephyr's form.
func TestSWUpdateWithAGatewayToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if out, err := withOwnTmp(dir, "true").CombinedOutput(); err != nil {
		t.Skipf("SWUpdate needs a mount namespace: %v %s", err, out)
	}
	s := start(t)
	o := s.org(t, "iot-2")
	o.sensors(t, "one")
	var token keepmq.NewDownloadToken
	o.call(t, http.MethodPost, o.path("/artifact-tokens"), keepmq.TokenTerms{Gateway: true, DeviceType: "sensor"}, &token)
	build := exec.Command("bash", "-c", makeSWU, "bash", s.CAFile)
	build.Dir, build.Stderr = dir, t.Output()
	require.OK(t, build.Run())
	image, err := os.ReadFile(filepath.Join(dir, "update.swu"))
	require.OK(t, err)
	run := func(more string, until func()) {
		c := withOwnTmp(dir, "swupdate", "-l", "2", "-f", "swupdate.cfg",
			"-k", "cert.pem", "-H", "board:1", "-B", "none",
			"-p", "touch reboot", "-u", fmt.Sprintf("-u https://localhost:%d/hawkbit -t %s -i sensor-one -g %s%s", s.HTTPSPort, o.id, token.Token, more))
		c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = dir, t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
		c.Env = []string{"PATH=" + os.Getenv("PATH")}
		require.OK(t, c.Start())
		defer func() {
			_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
			_ = c.Wait()
		}()
		until()
	}

	path := o.rollOut(t, "2", "", image)
	run("", func() {
		require.EventuallyOK(t, timeout, "the update asks for a reboot", func() error {
			_, err := os.Stat(filepath.Join(dir, "reboot"))
			return err
		})
	})
	require.OK(t, exec.Command("cmp", dir+"/expected", dir+"/installed").Run())
	run(" -c 2", func() { o.awaitRollout(t, path, "done", "") })
}
