package packages_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// testImage has skopeo read the image, and starts its file system as its configuration says.
func testImage(t *testing.T, dist string) {
	root, work := emptyRoot(t), t.TempDir()
	var image struct {
		Config struct {
			User, WorkingDir     string
			Entrypoint, Cmd, Env []string
		}
	}
	require.OK(t, json.Unmarshal([]byte(sh(t, work, `skopeo --insecure-policy copy -q "oci-archive:$1/keepmq-1.2.3.oci.tar" dir:.
		tar --numeric-owner -xzf "$(ls -S | head -1)" -C "$2"
		skopeo inspect --config dir:.`, dist, root)), &image))
	c := image.Config
	// A secret as Kubernetes mounts it.
	sh(t, root, `echo password >etc/smtp && chown 0:65532 etc/smtp && chmod 440 etc/smtp
		echo 'alerts: {mail: {server: "127.0.0.1:1", from: a@example.com, username: a, password_file: /etc/smtp}}' >etc/keepmq.yaml`)
	w, stop := confine(t, root, c.User, c.WorkingDir, c.Env, slices.Concat(c.Entrypoint, c.Cmd, []string{"--config", "/etc/keepmq.yaml"})...)
	defer stop()
	mainJob(t, w)
	has(t, sh(t, root, `stat -c %u var/lib/keepmq/data; head -1 etc/ssl/certs/*`), "65532", "BEGIN CERTIFICATE")
}

func testChart(t *testing.T, dist string) {
	helm := testtool.Installed(t, "helm/bin/helm")
	const render = `"$1" template mq "$2/keepmq-1.2.3.tgz" --set image.repository=example.com/keepmq $3`
	has(t, sh(t, ".", `! `+render+` 2>&1`, helm, dist), "set domain")
	testSeparateRoles(t, sh(t, ".", render, helm, dist, `--set domain=mq.example.com,roles.separate=true,secrets={db},roles.backup.claim=disk,config.limits.client\.queue=2000000`))
	for values, valid := range map[string]bool{
		"": true,
		`,secrets={tls,db},storage.className=fast,service.type=ClusterIP,service.httpsPort=443,config.limits.client\.queue=2000000`: true,
		",service.mqttPort=none": false,
	} {
		rendered := sh(t, ".", render, helm, dist, "--set domain=mq.example.com"+values)
		has(t, rendered, "example.com/keepmq:1.2.3", "readOnlyRootFilesystem: true")
		objects := make([]map[string]any, 3)
		d := yaml.NewDecoder(strings.NewReader(rendered))
		require.OK(t, errors.Join(d.Decode(&objects[0]), d.Decode(&objects[1]), d.Decode(&objects[2])))
		text, err := json.Marshal(objects)
		require.OK(t, err)
		check := exec.Command("node", "../clients/kubernetes.mjs")
		check.Stdin = bytes.NewReader(text)
		if out, err := check.CombinedOutput(); (err == nil) != valid {
			t.Errorf("%q: %v\n%s", values, err, out)
		}
		settings := objects[0]["data"].(map[string]any)["keepmq.yaml"].(string)
		sh(t, t.TempDir(), `echo "$2" >keepmq.yaml; "$1" serve --check --config keepmq.yaml`, server.Program(t), settings)
	}
}
