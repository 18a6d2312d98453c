package kubernetes

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

type object = map[string]any

// A controlPlane is etcd, an API server and a controller manager on loopback.
type controlPlane struct {
	dir, url, token, kubeconfig string
	client                      *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	port := server.FreePort(t)
	c := &controlPlane{
		dir:    t.TempDir(),
		url:    fmt.Sprint("https://127.0.0.1:", port),
		token:  rand.Text(),
		client: &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}},
	}
	c.kubeconfig = c.file(t, "kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
		clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}],
		users: [{name: test, user: {token: %q}}],
		contexts: [{name: test, context: {cluster: test, user: test}}]}`, c.url, c.token))
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	require.OK(t, err)
	keyFile := c.file(t, "accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))

	etcd, peer := fmt.Sprint("http://127.0.0.1:", server.FreePort(t)), fmt.Sprint("http://127.0.0.1:", server.FreePort(t))
	c.start(t, "etcd", "--data-dir=etcd.data", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.start(t, "kube-apiserver", "--etcd-servers="+etcd, "--cert-dir=certificates",
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", fmt.Sprint("--secure-port=", port),
		"--token-auth-file="+c.file(t, "tokens", c.token+",test,test,system:masters\n"),
		"--service-account-issuer=test", "--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile,
		"--service-cluster-ip-range=192.0.2.0/24", "--endpoint-reconciler-type=none",
		"--disable-admission-plugins=ServiceAccount", "--enable-priority-and-fairness=false", "--watch-cache=false")
	await(t, "the API server is ready", func() error { return c.call("GET", "/readyz", nil, nil) })
	c.start(t, "kube-controller-manager", "--kubeconfig="+c.kubeconfig, "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,deployment,replicaset,garbagecollector,pvc-protection,disruption")
	return c
}

func (c *controlPlane) file(t *testing.T, name, content string) string {
	name = filepath.Join(c.dir, name)
	require.OK(t, os.WriteFile(name, []byte(content), 0o600))
	return name
}

func (c *controlPlane) start(t *testing.T, name string, args ...string) {
	var log bytes.Buffer
	cmd := exec.Command(testtool.Installed(t, "kubernetes/bin/"+name), args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.dir, []string{"HOME=" + c.dir}, &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.OK(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", name, log.Bytes()[max(log.Len()-2000, 0):])
		}
	})
}

// call asks the API server.
func (c *controlPlane) call(method, path string, in, out any) error {
	return call(c.client, c.token, method, c.url+path, in, out)
}

// call sends and receives JSON.
func call(client *http.Client, token, method, url string, in, out any) error {
	var body []byte
	if in != nil {
		body, _ = json.Marshal(in)
	}
	req, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	switch {
	case err != nil:
		return err
	case res.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, url, res.Status, body)
	case out == nil:
		return nil
	}
	return json.Unmarshal(body, out)
}

// A namespace holds one release, named mq. It enforces the strictest Pod Security Standard.
type namespace struct {
	*controlPlane
	t    *testing.T
	name string
}

func (c *controlPlane) namespace(t *testing.T, name string) *namespace {
	labels := object{"pod-security.kubernetes.io/enforce": "restricted"}
	require.OK(t, c.call("POST", "/api/v1/namespaces", object{"metadata": object{"name": name, "labels": labels}}, nil))
	return &namespace{c, t, name}
}

// path returns the URL path of a resource of the core group, such as pods/mq-0.
func (n *namespace) path(resource string) string {
	return "/api/v1/namespaces/" + n.name + "/" + resource
}

// pathIn is path for another group, such as apps.
func (n *namespace) pathIn(group, resource string) string {
	return "/apis/" + group + "/v1/namespaces/" + n.name + "/" + resource
}

// helm installs or upgrades the release.
func (n *namespace) helm(verb, from string, args ...string) {
	n.t.Helper()
	out, err := helm(n.t, n.kubeconfig, append([]string{verb, "mq", from, "--namespace", n.name}, args...)...)
	if err != nil {
		n.t.Fatalf("helm %s %v: %v\n%s", verb, args, err, out)
	}
}

// refusesUpgrade checks that an upgrade with these values fails, and why.
func (n *namespace) refusesUpgrade(values, why string) {
	n.t.Helper()
	out, _ := helm(n.t, n.kubeconfig, "upgrade", "mq", chart, "--namespace", n.name, required, "--set", values)
	require.OK(n.t, contains(out, why))
}
