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
	succeeds(t, build.Run())
	image, err := os.ReadFile(filepath.Join(dir, "update.swu"))
	succeeds(t, err)
	run := func(more string, until func()) {
		c := withOwnTmp(dir, "swupdate", "-l", "2", "-f", "swupdate.cfg",
			"-k", "cert.pem", "-H", "board:1", "-B", "none",
			"-p", "touch reboot", "-u", fmt.Sprintf("-u https://localhost:%d/hawkbit -t %s -i sensor-one -g %s%s", s.HTTPSPort, o.id, token.Token, more))
		c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = dir, t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
		c.Env = []string{"PATH=" + os.Getenv("PATH")}
		succeeds(t, c.Start())
		defer func() {
			_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
			_ = c.Wait()
		}()
		until()
	}

	path := o.rollOut(t, "2", "", image)
	run("", func() {
		eventually(t, func() error { _, err := os.Stat(filepath.Join(dir, "reboot")); return err })
	})
	succeeds(t, exec.Command("cmp", dir+"/expected", dir+"/installed").Run())
	run(" -c 2", func() { o.awaitRollout(t, path, "done", "") })
}
