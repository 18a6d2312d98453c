package packages_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/server"
)

// emptyRoot returns a folder that any user can have as their root.
func emptyRoot(t *testing.T) string {
	if exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("it takes root to mount and to change users")
	}
	root := t.TempDir()
	require.OK(t, os.Chmod(root, 0o755))
	return root
}

// confine starts the server as a user, in a root that is read-only but for /var/lib/keepmq.
// It waits for the notification that systemd would get, and returns the output of keepmq welcome.
func confine(t *testing.T, root, user, dir string, env []string, command ...string) (w server.Welcome, stop func()) {
	t.Helper()
	socket := "@keepmq-" + rand.Text()
	notify, err := net.ListenPacket("unixgram", socket)
	require.OK(t, err)
	defer notify.Close()
	const enter = `root=$1 user=$2 dir=$3; shift 3
		mount --bind "$root" "$root"
		mount --bind "$root/var/lib/keepmq" "$root/var/lib/keepmq"
		mount -o remount,bind,ro "$root"
		exec unshare --root "$root" --wd "$dir" --setgid "${user#*:}" --setuid "${user%:*}" "$@"`
	inside := func(command ...string) *exec.Cmd {
		c := exec.CommandContext(t.Context(), "unshare", append([]string{"--mount", "sh", "-ec", enter, "sh", root, user, dir}, command...)...)
		c.Env = append([]string{"NOTIFY_SOCKET=" + socket}, env...)
		return c
	}
	var log bytes.Buffer
	c := inside(append(command, "--mqtt", "127.0.0.1:0", "--https", "127.0.0.1:0")...)
	c.Stdout, c.Stderr = &log, &log
	require.OK(t, c.Start())
	stop = func() {
		if err := errors.Join(c.Process.Signal(syscall.SIGTERM), c.Wait()); err != nil || regexp.MustCompile(`ERROR|sign-in/|-P `).Match(log.Bytes()) {
			t.Errorf("the server failed (%v), or logged an error or a secret:\n%s", err, &log)
		}
	}
	b := make([]byte, 1000)
	require.OK(t, notify.SetDeadline(time.Now().Add(server.StartTime)))
	n, _, err := notify.ReadFrom(b)
	if err != nil {
		stop()
		t.Fatal(err)
	}
	has(t, string(b[:n]), "READY=1\nSTATUS=Console at https://")
	out, err := inside(command[0], "welcome", "--json").Output()
	require.OK(t, errors.Join(err, json.Unmarshal(out, &w)))
	w.CAFile = filepath.Join(root, w.CAFile)
	return w, stop
}

// mainJob signs in to a new server, and passes a device's message to an application that was away.
func mainJob(t *testing.T, w server.Welcome) {
	t.Helper()
	has(t, sh(t, t.TempDir(), `XDG_CONFIG_HOME=$PWD "$8" login --server "$9" --ca "$1" --code "$7"
		to="--cafile $1 -h localhost -p $2 -q 1"
		app="$to -c -i a:$3:x -u $4 -P $5 -t iot-2/type/+/id/+/evt/+/fmt/+"
		mosquitto_sub $app -E
		mosquitto_pub $to -i "d:$3:sensor:sensor-1" -u use-token-auth -P "$6" -t iot-2/evt/e/fmt/text -m delivered
		mosquitto_sub $app -C 1 -W 60`,
		w.CAFile, fmt.Sprint(w.MQTTPort), w.Org, w.Application.Key, w.Application.Token, w.Device.Token, w.LoginCode, server.Program(t), w.ConsoleURL),
		"delivered")
}
