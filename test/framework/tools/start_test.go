package tools

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtool"
)

// A tool is a program, and a way to start it that ends by itself.
type tool struct {
	name string   // as testtool.Find takes it, or a path below bin/test that starts with "./"
	args []string // "$HOME" is an empty folder
	want string   // a regular expression for its output; exit codes of --help differ
}

var tools = []tool{
	{"bash", []string{"-c", `. "$0" && complete -p -D`, testtool.Find("/usr/share/bash-completion/bash_completion")}, "complete "},
	// It loads its data files only to render a page.
	{"chromium-headless-shell", []string{"--no-sandbox", "--disable-gpu", "--disable-background-networking", "--user-data-dir=$HOME",
		"--dump-dom", "data:text/html,<script>document.write(6*7)</script>"}, "42"},
	{"cpio", []string{"--version"}, "GNU cpio"},
	{"curl", []string{"--version"}, "Protocols:.* https"},
	{"haproxy", []string{"-v"}, "HAProxy version"},
	{"victoria-metrics", []string{"-help"}, "time series database"},
	{"influxd", []string{"version"}, "InfluxDB v"},
	{"jq", []string{"-n", "6*7"}, "42"},
	{"kcat", []string{"-V"}, "librdkafka"},
	{"mosquitto", []string{"-h"}, "mosquitto version"},
	{"mosquitto_ctrl", []string{"--help"}, "mosquitto_ctrl is a"},
	{"mosquitto_passwd", []string{"-h"}, "mosquitto_passwd is a"},
	{"mosquitto_pub", []string{"--help"}, "mosquitto_pub version"},
	{"mosquitto_sub", []string{"--help"}, "mosquitto_sub version"},
	{"nginx", []string{"-v"}, "nginx version"},
	{"node", []string{"-e", `require("../../e2e/clients/node_modules/playwright-core"); require("../../e2e/clients/node_modules/mqtt"); console.log(6*7)`}, "^42"},
	{"node", []string{"-e", `console.log(require("../../e2e/clients/node_modules/paho-mqtt/package.json").name)`}, "^paho-mqtt"},
	{"node", []string{"-e", `require("../../e2e/edge/opcua/node_modules/node-opcua-server"); console.log(6*7); process.exit()`}, "(?m)^42"},
	{"openssl", []string{"version"}, "^OpenSSL"},
	{"prometheus", []string{"--version"}, "prometheus, version"},
	{"rpm", []string{"--eval", "%{_bindir}"}, "^/usr/bin"},
	{"skopeo", []string{"--version"}, "skopeo version"},
	{"strace", []string{"-V"}, "strace -- version"},
	{"socat", []string{"-V"}, "socat version"},
	{"softhsm2-util", []string{"--version"}, `^\d`},
	{"sshd", []string{"-V"}, `OpenSSH_\d`},
	{"swupdate", []string{"--version"}, "(?i)swupdate v"},
	{"systemd-analyze", []string{"--version"}, `^systemd \d`},
	{"testssl", []string{"--help"}, "--protocols"},
	{"/usr/bin/python3", []string{"-c", "import aiosmtpd.smtp, paho.mqtt.client; print(6*7)"}, "^42"},
	{"/usr/lib/postgresql/*/bin/initdb", []string{"--version"}, `^initdb \(PostgreSQL\)`},
	{"/usr/lib/postgresql/*/bin/postgres", []string{"--version"}, `^postgres \(PostgreSQL\)`},
	{"./couchdb/lib/couchdb/bin/couchjs", []string{"-V"}, "Apache CouchDB"},
	{"./helm/bin/helm", []string{"version"}, `Version:"v`},
	{"./kubernetes/bin/etcd", []string{"--version"}, "etcd Version"},
	{"./kubernetes/bin/kube-apiserver", []string{"--version"}, "^Kubernetes v"},
	{"./minio/bin/minio", []string{"--version"}, "minio version"},
	{"./pebble", []string{"-h"}, "-dnsserver"},
	{"./pebble-challtestsrv", []string{"-h"}, "-defaultIPv4"},
	{"./plant/bin/python", []string{"-c", "import asyncua, pymodbus.server, serial; print(6*7)"}, "^42"},
	{"./vault/bin/vault", []string{"version"}, "^Vault v"},
}

func TestToolsStart(t *testing.T) {
	for _, tool := range tools {
		t.Run(filepath.Base(tool.name), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			home := t.TempDir()
			cmd := exec.CommandContext(ctx, tool.path(t))
			for _, arg := range tool.args {
				cmd.Args = append(cmd.Args, strings.ReplaceAll(arg, "$HOME", home))
			}
			cmd.Env = append(os.Environ(), "HOME="+home)
			cmd.WaitDelay = time.Second
			out, err := cmd.CombinedOutput()
			if !regexp.MustCompile(tool.want).Match(out) {
				t.Errorf("%s does not work (%v). It should print %q, and printed:\n%s", cmd, err, tool.want, out)
			}
		})
	}
}

func (tool tool) path(t *testing.T) string {
	if name, ok := strings.CutPrefix(tool.name, "./"); ok {
		return testtool.Installed(t, name)
	}
	return testtool.Path(t, tool.name)
}

// Programs load these, or are compiled with them.
func TestLibrariesAreThere(t *testing.T) {
	testtool.Need(t,
		"/usr/include/MQTTClient.h",
		"/usr/lib/*/libpaho-mqtt3cs.so",
		"/usr/lib/*/mosquitto_dynamic_security.so",
		"/usr/lib/nginx/modules/ngx_stream_module.so",
		"/usr/lib/softhsm/libsofthsm2.so",
	)
}
