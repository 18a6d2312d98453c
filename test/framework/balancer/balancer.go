// Package balancer runs real load balancers with the configurations that the manual shows,
// and checks that a server behind one sees its clients' addresses.
package balancer

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// Address is the source address of a load balancer's connections to a server.
const Address = "127.0.0.1"

// Ports are the two addresses of a node or of a load balancer.
type Ports struct{ MQTT, HTTPS string }

// HAProxy starts HAProxy in front of up to three nodes. option is send-proxy or send-proxy-v2.
func HAProxy(t *testing.T, option string, nodes ...Ports) Ports {
	t.Helper()
	program, front := testtool.Path(t, "haproxy"), freePorts(t)
	file := writeConfig(t, "haproxy", nodes, map[string]string{
		"bind :8443":    "bind " + front.HTTPS,
		"bind :8883":    "bind " + front.MQTT,
		"maxconn 20000": "maxconn 200",
		"send-proxy-v2": option,
	})
	start(t, front, exec.Command(program, "-db", "-f", file))
	return front
}

// Nginx starts nginx in front of up to three nodes.
func Nginx(t *testing.T, nodes ...Ports) Ports {
	t.Helper()
	const module = "/usr/lib/nginx/modules/ngx_stream_module.so"
	program, front := testtool.Path(t, "nginx"), freePorts(t)
	file := writeConfig(t, "nginx", nodes, map[string]string{
		"listen 8443":       "listen " + front.HTTPS,
		"listen 8883":       "listen " + front.MQTT,
		"nofile 41000":      "nofile 500",
		"connections 40000": "connections 400",
		module:              testtool.Path(t, module),
	})
	dir := filepath.Dir(file)
	foreground := fmt.Sprintf("daemon off; master_process off; pid %q;", filepath.Join(dir, "pid"))
	start(t, front, exec.Command(program, "-p", dir, "-e", "stderr", "-c", file, "-g", foreground))
	return front
}

func freePorts(t *testing.T) Ports {
	return Ports{MQTT: fmt.Sprint(Address, ":", server.FreePort(t)), HTTPS: fmt.Sprint(Address, ":", server.FreePort(t))}
}

// writeConfig saves a code block of the guide as a file, after applying the changes and inserting the nodes' addresses.
func writeConfig(t *testing.T, language string, nodes []Ports, changes map[string]string) (file string) {
	t.Helper()
	guide, err := os.ReadFile("../../../docs/guides/load-balancer.md")
	require.OK(t, err)
	_, text, _ := strings.Cut(string(guide), "```"+language+"\n")
	text, _, _ = strings.Cut(text, "```")
	for i := range 3 {
		node := nodes[i%len(nodes)]
		changes[fmt.Sprintf("10.0.0.%d:8443", i+1)] = node.HTTPS
		changes[fmt.Sprintf("10.0.0.%d:8883", i+1)] = node.MQTT
	}
	for shown, used := range changes {
		if !strings.Contains(text, shown) {
			t.Fatalf("the guide's configuration for %s lacks %q", language, shown)
		}
		text = strings.ReplaceAll(text, shown, used)
	}
	if strings.Contains(text, "10.0.0.") {
		t.Fatalf("the configuration still names another machine:\n%s", text)
	}
	file = filepath.Join(t.TempDir(), language+".conf")
	require.OK(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// start runs cmd until the test ends, and waits until it listens.
func start(t *testing.T, front Ports, cmd *exec.Cmd) {
	t.Helper()
	var log strings.Builder
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.OK(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said:\n%s", cmd.Path, &log)
		}
	})
	for _, address := range []string{front.MQTT, front.HTTPS} {
		require.EventuallyOK(t, server.StartTime, cmd.Path+" listens", func() error {
			nc, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			return nc.Close()
		})
	}
}
