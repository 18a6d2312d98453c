package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A kubelet runs the pods of one namespace, and stands in for the scheduler and for DNS.
type kubelet struct {
	*namespace
	dir      string
	program  string
	network  string       // the first three bytes of the pods' addresses
	withheld atomic.Value // the name of a pod that finds no machine
	zoned    atomic.Bool  // pods have a zone label, as from Kubernetes 1.35

	mu      sync.Mutex      // guards the fields below
	running map[string]*pod // by name
	count   int             // of all pods so far; each gets a new address
}

func (n *namespace) startKubelet() *kubelet {
	if os.Geteuid() != 0 {
		n.t.Skip("it takes root to give a process its own root folder and user")
	}
	k := &kubelet{namespace: n, dir: n.t.TempDir(), running: map[string]*pod{}}
	k.network = fmt.Sprintf("127.%d.%d", 1+rand.N(250), rand.N(250))
	k.program = filepath.Join(k.dir, "keepmq")
	content, err := os.ReadFile(server.Program(n.t))
	require.OK(n.t, err)
	require.OK(n.t, os.WriteFile(k.program, content, 0o755))
	var tasks sync.WaitGroup
	n.t.Cleanup(tasks.Wait)
	tasks.Go(func() {
		for sleep.For(n.t.Context(), 200*time.Millisecond) {
			if err := k.sync(n.t.Context(), &tasks); err != nil && n.t.Context().Err() == nil {
				n.t.Error(err)
				return
			}
		}
	})
	return k
}

// sync starts new pods, tells deleted ones to stop, and renews the names.
func (k *kubelet) sync(ctx context.Context, tasks *sync.WaitGroup) error {
	var list struct{ Items []podObject }
	before := k.pods() // a pod that ends meanwhile is still in the list
	if err := k.call("GET", k.path("pods"), nil, &list); err != nil {
		return err
	}
	for _, o := range list.Items {
		name := o.Metadata.Name
		if p := before[name]; p != nil {
			if o.Metadata.DeletionTimestamp != "" {
				p.terminate()
			}
			continue
		}
		volume := k.volumeOf(o)
		if o.Spec.NodeName != "" || volume == "" || k.withheld.Load() == name {
			continue
		}
		binding := object{"metadata": object{"name": name}, "target": object{"name": "loopback"}}
		if err := k.call("POST", k.path("pods/"+name+"/binding"), binding, nil); err != nil {
			return err
		}
		p := k.add(o, volume)
		tasks.Go(func() {
			if err := p.run(ctx); err != nil {
				k.t.Errorf("pod %s: %v", name, err)
			}
			if k.t.Failed() {
				k.t.Logf("the log of pod %s at %s:\n%s", name, p.ip, p.readLog())
			}
		})
	}
	return k.writeHosts()
}

// volumeOf returns the folder of a pod's claim, or "" if the claim is missing or being deleted.
func (k *kubelet) volumeOf(o podObject) string {
	for _, v := range o.Spec.Volumes {
		if v.EmptyDir != nil {
			return filepath.Join(k.dir, "volume-"+o.Metadata.UID)
		}
		if name := v.PersistentVolumeClaim.ClaimName; name != "" {
			var claim struct{ Metadata metadata }
			err := k.call("GET", k.path("persistentvolumeclaims/"+name), nil, &claim)
			if err == nil && claim.Metadata.DeletionTimestamp == "" {
				return filepath.Join(k.dir, "volume-"+claim.Metadata.UID)
			}
		}
	}
	return ""
}

func (k *kubelet) add(o podObject, volume string) *pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.count++
	p := &pod{podObject: o, k: k, ip: fmt.Sprint(k.network, ".", k.count), root: filepath.Join(k.dir, o.Metadata.UID), volume: volume}
	p.deleted, p.terminate = context.WithCancel(context.Background())
	k.running[o.Metadata.Name] = p
	return p
}

func (k *kubelet) forget(p *pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.running, p.Metadata.Name)
}

func (k *kubelet) pods() map[string]*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.running)
}

// writeHosts gives each pod the names that Kubernetes' DNS has for the pods of a headless
// Service. Go caches that file for five seconds, so pods see missing and stale names too.
func (k *kubelet) writeHosts() error {
	var services struct {
		Items []struct {
			Metadata metadata
			Spec     struct {
				ClusterIP                string
				PublishNotReadyAddresses bool
				Selector                 map[string]string
			}
		}
	}
	if err := k.call("GET", k.path("services"), nil, &services); err != nil {
		return err
	}
	var hosts strings.Builder
	pods := k.pods()
	for _, s := range services.Items {
		for _, p := range pods {
			named := s.Spec.ClusterIP == "None" && s.Metadata.Name == p.Spec.Subdomain && p.matches(s.Spec.Selector)
			if named && (s.Spec.PublishNotReadyAddresses || p.ready.Load()) {
				fmt.Fprintf(&hosts, "%s %s.%s.%s.svc\n", p.ip, p.Spec.Hostname, p.Spec.Subdomain, k.name)
			}
		}
	}
	var failed error
	for _, p := range pods {
		failed = errors.Join(failed, p.write("/etc/hosts", []byte(hosts.String()), 0o644))
	}
	return failed
}

// awaitReady waits until the release has that many pods, and all are ready.
func (k *kubelet) awaitReady(count int) (pods []*pod) {
	k.t.Helper()
	await(k.t, "the pods are ready", func() error {
		pods = nil
		for i := range count {
			p := k.pods()[fmt.Sprint("mq-", i)]
			if p == nil || !p.ready.Load() || p.deleted.Err() != nil {
				return fmt.Errorf("mq-%d is not", i)
			}
			pods = append(pods, p)
		}
		return nil
	})
	return pods
}
