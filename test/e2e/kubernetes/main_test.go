// Package kubernetes tests the Helm chart against a real Kubernetes control plane.
//
// etcd, the API server and the controller manager are the real programs (control_test.go).
// In place of a kubelet, the test runs each pod's command as a process on a loopback address
// (kubelet_test.go). There is no scheduler, container runtime or network plugin.
//
// testdata/released is the chart of a single server as it was before it could set up a cluster.
package kubernetes

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

const (
	chart    = "../../../deploy/helm/keepmq"
	required = "--set=image.repository=example.com/keepmq,domain=mq.example.com"
	timeout  = 2 * time.Minute
)

func TestMain(m *testing.M) { server.Main(m) }

// await repeats try until it succeeds. It gives up early if another goroutine has failed the test.
func await(t *testing.T, what string, try func() error) {
	t.Helper()
	require.EventuallyOK(t, timeout, what, func() error {
		err := try()
		if err != nil && t.Failed() {
			t.Fatalf("waiting until %s: %v", what, err)
		}
		return err
	})
}

// contains returns an error unless text has want in it.
func contains(text, want string) error {
	if !strings.Contains(text, want) {
		return fmt.Errorf("want %q in:\n%s", want, text)
	}
	return nil
}

// helm runs Helm without the user's own settings and clusters.
func helm(t *testing.T, kubeconfig string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testtool.Installed(t, "helm/bin/helm"), args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + kubeconfig}
	out, err := cmd.CombinedOutput()
	return string(out), err
}
