package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

func TestBrokersGetNoSecretsOfTheNodes(t *testing.T) {
	t.Parallel()
	out, err := helm(t, os.DevNull, "template", "mq", chart, required, "--show-only", "templates/brokers.yaml",
		"--set", "replicas=6,brokers.replicas=10,cluster.secret=private,secrets={private},serviceAccountName=private",
		"--set", "env[0].name=VAULT_TOKEN,env[0].value=private,config.store.dsn_file=private,config.tls.key=private")
	require.OK(t, errors.Join(err, contains(out, "replicas: 10")))
	for _, word := range []string{"private", " secret_file", "Claim"} {
		if strings.Contains(out, word) {
			t.Errorf("the brokers have %q:\n%s", word, out)
		}
	}
}

// testBrokers installs a cluster with brokers, and takes one away.
func testBrokers(n *namespace) {
	t, k := n.t, n.startKubelet()
	k.zoned.Store(true)
	n.helm("install", chart, required, "--set", "replicas=3,brokers.replicas=2")
	nodes := k.awaitReady(3)
	u := signIn(nodes[0])
	u.tls.ServerName = "mq-mqtt." + n.name + ".svc"
	u.publish(k.awaitBehind("mq-mqtt", 2)...)
	k.awaitBehind("mq", 3)

	before := n.identity()
	n.helm("upgrade", chart, "--reuse-values", "--set", "brokers.replicas=1")
	if after := n.identity(); after != before {
		t.Errorf("scaling the brokers would restart the nodes: %s became %s", before, after)
	}
	u.receiveAll(k.awaitBehind("mq-mqtt", 1)[0])
	await(t, "the broker has left the list, and the nodes have zones", func() error {
		var c health.Cluster
		out, _ := nodes[0].exec("cluster", "status", "--json")
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&c); err != nil {
			return err
		}
		return contains(fmt.Sprint(len(c.Brokers), " ", c.Nodes[0].Zone), "1 zone-of-mq-")
	})
}

// testAutoscaler scales the brokers of a release, rolls back, and takes all away. No pod runs.
func testAutoscaler(n *namespace) {
	t := n.t
	n.helm("install", chart, required, "--set", "replicas=3,brokers.replicas=1")
	n.helm("upgrade", chart, "--reuse-values", "--set", "brokers.replicas=2")
	n.helm("upgrade", chart, "--reuse-values", "--set", "brokers.maxReplicas=9")
	require.OK(t, n.call("GET", n.pathIn("autoscaling", "horizontalpodautoscalers/mq-brokers"), nil, nil))
	path := n.pathIn("apps", "deployments/mq-brokers/scale")
	check := func(want string) {
		var scale object
		require.OK(t, n.call("GET", path, nil, &scale))
		require.OK(t, contains(fmt.Sprint(scale["spec"]), want))
	}
	check("replicas:2")
	require.OK(t, n.call("PATCH", path, object{"spec": object{"replicas": 4}}, nil)) // as the autoscaler does
	n.helm("upgrade", chart, "--reuse-values")
	check("replicas:4")
	n.helm("upgrade", chart, "--reuse-values", "--set", "brokers.targetCPU=10")
	require.OK(t, n.call("PATCH", path, object{"spec": object{"replicas": 6}}, nil))
	n.helm("rollback", "4")
	check("replicas:6")

	// With one storing node unready, only a repair is allowed, and only once.
	for _, pod := range []string{"mq-1", "mq-2"} {
		status := object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": "True"}}}
		await(t, pod+" is ready", func() error { return n.call("PATCH", n.path("pods/"+pod+"/status"), object{"status": status}, nil) })
	}
	await(t, "two nodes count as ready", func() error {
		var set object
		require.OK(t, n.call("GET", n.pathIn("apps", "statefulsets/mq"), nil, &set))
		return contains(fmt.Sprint(set["status"]), "readyReplicas:2")
	})
	n.refusesUpgrade("replicas=3,image.tag=next", "only 2 of 3 nodes are ready")
	n.refusesUpgrade("replicas=3,cluster.repairRevision=6", "--set cluster.repairRevision=7")

	n.helm("upgrade", chart, "--reuse-values", "--set", "brokers.replicas=0,brokers.maxReplicas=0,cluster.repairRevision=7")
	if got := n.selectorOf("mq-mqtt"); !maps.Equal(got, n.selectorOf("mq")) {
		t.Errorf("without brokers, their Service selects %v", got)
	}
}

func (n *namespace) selectorOf(name string) map[string]string {
	var service struct {
		Spec struct{ Selector map[string]string }
	}
	require.OK(n.t, n.call("GET", n.path("services/"+name), nil, &service))
	return service.Spec.Selector
}

// awaitBehind waits until a Service has that many ready pods.
func (k *kubelet) awaitBehind(service string, count int) (pods []*pod) {
	selector := k.selectorOf(service)
	await(k.t, service+" has its pods", func() error {
		pods = slices.DeleteFunc(slices.Collect(maps.Values(k.pods())), func(p *pod) bool {
			return !p.matches(selector) || !p.ready.Load() || p.deleted.Err() != nil
		})
		if len(pods) != count {
			return fmt.Errorf("it has %d", len(pods))
		}
		return nil
	})
	return pods
}
