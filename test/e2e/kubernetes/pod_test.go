package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

// What the container image has.
const (
	entrypoint = "/usr/bin/keepmq"
	home       = "/var/lib/keepmq"
)

type metadata struct {
	Name, UID, DeletionTimestamp string
	Labels                       map[string]string
}

// A podObject is a pod as the API server has it, with defaults filled in.
type podObject struct {
	Metadata metadata
	Spec     struct {
		NodeName, Hostname, Subdomain string
		TerminationGracePeriodSeconds int
		SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup uint32 }
		Containers                    []container
		Volumes                       []struct {
			Name                  string
			PersistentVolumeClaim struct{ ClaimName string }
			EmptyDir              *struct{}
			ConfigMap             struct{ Name string }
			Secret                struct {
				SecretName  string
				DefaultMode fs.FileMode
			}
		}
	}
}

type container struct {
	Args []string
	Env  []struct {
		Name      string
		ValueFrom struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, ReadinessProbe, LivenessProbe *probe
}

type probe struct {
	HTTPGet                                         struct{ Path, Port, Scheme string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

// A pod is a process with its own root folder, user and loopback address.
type pod struct {
	podObject
	k                *kubelet
	ip, root, volume string

	started, ready atomic.Bool // what its probes say
	deleted        context.Context
	terminate      context.CancelFunc
}

func (p *pod) matches(selector map[string]string) bool {
	for key, value := range selector {
		if p.Metadata.Labels[key] != value {
			return false
		}
	}
	return true
}

// run runs the pod until it is deleted or ctx ends. It is an error if the container would restart.
func (p *pod) run(ctx context.Context) error {
	if err := p.mount(); err != nil {
		return err
	}
	log, err := os.Create(p.root + ".log")
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := p.command(ctx, p.args()...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	probing, stopProbes := context.WithCancel(p.deleted)
	var probes sync.WaitGroup
	probes.Go(func() { p.runProbes(probing) })
	grace := time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second
	defer context.AfterFunc(p.deleted, func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		time.AfterFunc(grace, func() { _ = cmd.Process.Kill() })
	})()
	err = cmd.Wait()
	stopProbes()
	probes.Wait()
	if ctx.Err() != nil {
		return nil
	}
	if err != nil || p.deleted.Err() == nil {
		return fmt.Errorf("its process has ended with %v", cmd.ProcessState)
	}
	if err := os.Rename(filepath.Join(p.root, home), p.volume); err != nil {
		return err
	}
	p.k.forget(p)
	return p.k.call("DELETE", p.k.path("pods/"+p.Metadata.Name+"?gracePeriodSeconds=0"), nil, nil)
}

// args returns the container's arguments. The only change is that listeners get the pod's
// address instead of all interfaces, as the pods share one machine.
func (p *pod) args() (args []string) {
	c := p.Spec.Containers[0]
	fields := map[string]string{"metadata.name": p.Metadata.Name}
	if p.k.zoned.Load() {
		fields["metadata.labels['topology.kubernetes.io/zone']"] = "zone-of-" + p.Metadata.Name
	}
	for _, arg := range c.Args {
		for _, e := range c.Env {
			arg = strings.ReplaceAll(arg, "$("+e.Name+")", fields[e.ValueFrom.FieldRef.FieldPath])
		}
		if strings.HasPrefix(arg, ":") {
			arg = p.ip + arg
		}
		args = append(args, arg)
	}
	return args
}

// command returns keepmq as it would run in the container.
func (p *pod) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, entrypoint, args...)
	cmd.Dir, cmd.Env = home, []string{"PATH=/usr/bin", "HOME=" + home, "TMPDIR=" + home}
	user := &syscall.Credential{Uid: p.Spec.SecurityContext.RunAsUser, Gid: p.Spec.SecurityContext.RunAsGroup}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: p.root, Credential: user, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// exec is kubectl exec for keepmq.
func (p *pod) exec(args ...string) (string, error) {
	out, err := p.command(p.k.t.Context(), args...).CombinedOutput()
	return string(out), err
}

func (p *pod) readLog() string {
	b, _ := os.ReadFile(p.root + ".log")
	return string(b)
}

// mount fills the root folder. The container's user can write only to its volume.
func (p *pod) mount() error {
	err := errors.Join(
		p.write("/etc/nsswitch.conf", []byte("hosts: files\n"), 0o644), // no name is looked up elsewhere
		os.MkdirAll(filepath.Join(p.root, filepath.Dir(entrypoint)), 0o755),
		os.Link(p.k.program, filepath.Join(p.root, entrypoint)))
	for _, m := range p.Spec.Containers[0].VolumeMounts {
		for _, v := range p.Spec.Volumes {
			switch {
			case v.Name != m.Name:
			case v.ConfigMap.Name != "":
				err = errors.Join(err, mountData[string](p, "configmaps/"+v.ConfigMap.Name, m.MountPath, 0o644))
			case v.Secret.SecretName != "":
				err = errors.Join(err, mountData[[]byte](p, "secrets/"+v.Secret.SecretName, m.MountPath, v.Secret.DefaultMode))
			default:
				err = errors.Join(err, p.mountVolume(filepath.Join(p.root, m.MountPath)))
			}
		}
	}
	return err
}

func mountData[T string | []byte](p *pod, resource, dir string, mode fs.FileMode) error {
	var o struct{ Data map[string]T }
	err := p.k.call("GET", p.k.path(resource), nil, &o)
	for name, content := range o.Data {
		err = errors.Join(err, p.write(filepath.Join(dir, name), []byte(content), mode))
	}
	return err
}

func (p *pod) mountVolume(dir string) error {
	return errors.Join(
		os.MkdirAll(p.volume, 0o700),
		os.Chown(p.volume, 0, int(p.Spec.SecurityContext.FSGroup)),
		os.Chmod(p.volume, 0o770|fs.ModeSetgid),
		os.MkdirAll(filepath.Dir(dir), 0o755),
		os.Rename(p.volume, dir))
}

// write replaces a file, which belongs to root and the pod's group.
func (p *pod) write(name string, content []byte, mode fs.FileMode) error {
	name = filepath.Join(p.root, name)
	return errors.Join(
		os.MkdirAll(filepath.Dir(name), 0o755),
		os.WriteFile(name+".new", content, mode),
		os.Chown(name+".new", 0, int(p.Spec.SecurityContext.FSGroup)),
		os.Rename(name+".new", name))
}

// runProbes probes as a kubelet does, and reports the pod's readiness to the API server.
func (p *pod) runProbes(ctx context.Context) {
	c := p.Spec.Containers[0]
	p.report(false)
	if !p.probeUntil(ctx, c.StartupProbe, true) {
		return
	}
	p.started.Store(true)
	var liveness sync.WaitGroup
	defer liveness.Wait()
	liveness.Go(func() {
		if p.probeUntil(ctx, c.LivenessProbe, false) {
			p.k.t.Errorf("pod %s fails its liveness probe", p.Metadata.Name)
		}
	})
	if c.ReadinessProbe == nil {
		p.report(true)
		return
	}
	for want := true; p.probeUntil(ctx, c.ReadinessProbe, want); want = !want {
		p.report(want)
	}
}

// probeUntil waits for one success, or for as many failures in a row as the probe allows.
// It returns false if ctx ends first.
func (p *pod) probeUntil(ctx context.Context, probe *probe, success bool) bool {
	client := &http.Client{
		Timeout:   time.Duration(probe.TimeoutSeconds) * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
	}
	url := strings.ToLower(probe.HTTPGet.Scheme) + "://" + p.address(probe.HTTPGet.Port) + probe.HTTPGet.Path
	for failures := 0; ; {
		failures++
		if call(client, "", "GET", url, nil, nil) == nil {
			failures = 0
		}
		if success && failures == 0 || !success && failures >= probe.FailureThreshold {
			return ctx.Err() == nil
		}
		if !sleep.For(ctx, time.Duration(probe.PeriodSeconds)*time.Second) {
			return false
		}
	}
}

// address returns where the port with that name listens.
func (p *pod) address(name string) string {
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == name {
			return fmt.Sprint(p.ip, ":", port.ContainerPort)
		}
	}
	p.k.t.Errorf("pod %s has no port %q", p.Metadata.Name, name)
	return p.ip + ":0"
}

func (p *pod) report(ready bool) {
	condition := object{"type": "Ready", "status": "False", "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
	if ready {
		condition["status"] = "True"
	}
	status := object{"status": object{"phase": "Running", "conditions": []object{condition}}}
	if err := p.k.call("PATCH", p.k.path("pods/"+p.Metadata.Name+"/status"), status, nil); err != nil {
		p.k.t.Error(err)
	}
	p.ready.Store(ready)
}
