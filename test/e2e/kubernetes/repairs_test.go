package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestOnlyTheServerGetsItsCredentials(t *testing.T) {
	t.Parallel()
	for _, form := range []string{"replicas=1", "replicas=3", "roles.separate=true"} {
		out, err := helm(t, os.DevNull, "template", "mq", chart, required, "--set", form+",serviceAccountName=kms,env[0].name=VAULT_ADDR")
		require.OK(t, err)
		for manifest := range strings.SplitSeq(out, "\n---\n") {
			isServer := strings.Contains(manifest, "kind: StatefulSet\nmetadata:\n  name: \"mq\"")
			if strings.Contains(manifest, "VAULT_ADDR") != isServer || strings.Contains(manifest, `serviceAccountName: "kms"`) != isServer {
				t.Errorf("%s:\n%s", form, manifest)
			}
		}
		require.OK(t, contains(out, "VAULT_ADDR"))
		if strings.Contains(out, "podManagementPolicy") != (form == "replicas=3") {
			t.Errorf("%s: this cannot be applied to a StatefulSet of the released chart", form)
		}
	}
}

// testRepairs rolls a single server back from an image that never starts, and grows its volume. No pod runs.
func testRepairs(n *namespace) {
	t := n.t
	awaitImage := func(tag string) {
		await(t, "the pod has the image "+tag, func() error {
			var pod object
			err := n.call("GET", n.path("pods/mq-0"), nil, &pod)
			return errors.Join(err, contains(fmt.Sprint(pod["spec"]), "keepmq:"+tag))
		})
	}
	class := object{"metadata": object{"name": "growing"}, "provisioner": "example.com/disks", "allowVolumeExpansion": true}
	require.OK(t, n.call("POST", "/apis/storage.k8s.io/v1/storageclasses", class, nil))
	n.helm("install", chart, required, "--set", "image.tag=right,storage.className=growing")
	awaitImage("right")
	n.helm("upgrade", chart, "--reuse-values", "--set", "image.tag=mistyped")
	awaitImage("mistyped")
	n.helm("rollback", "1")
	awaitImage("right")

	const patch = `{"spec":{"resources":{"requests":{"storage":"1Ti"}}}}`
	n.refusesUpgrade("storage.size=900Mi", "cannot shrink; set their size to 20Gi or more")
	n.refusesUpgrade("storage.size=1Ti", "kubectl patch pvc data-mq-0 -n repairs -p '"+patch+"'")
	claim := n.path("persistentvolumeclaims/data-mq-0")
	require.OK(t, n.call("PATCH", claim+"/status", object{"status": object{"phase": "Bound"}}, nil))
	require.OK(t, n.call("PATCH", claim, json.RawMessage(patch), nil))
	n.helm("upgrade", chart, "--reuse-values", "--set", "storage.size=1024Gi")
}
