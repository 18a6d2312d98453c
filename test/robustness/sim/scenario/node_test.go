//go:build linux

package scenario

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/cli"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/test/robustness/sim/machine"
)

// A node is a machine on which a service manager keeps keepmq serve running.
type node struct {
	*machine.Machine
	r       *run
	name    string
	region  string // "" for a broker
	join    []string
	process *machine.Process
	stdout  bytes.Buffer
	failure string // its last error message

	busy     bool // a fault or an operation decides whether it runs
	held     bool // the service manager must not start it
	mayExit  bool // it has a reason to stop by itself
	removed  bool
	killedAt map[*machine.Process]time.Duration
}

func (r *run) addNode(region string, join ...string) *node {
	n := &node{Machine: r.newMachine(cmp.Or(region, "main")), r: r, region: region, join: join, killedAt: map[*machine.Process]time.Duration{}}
	r.nodes = append(r.nodes, n)
	n.name = fmt.Sprint(cmp.Or(region, "broker"), len(r.nodes))
	r.announce("%v is new, at %s", n, n.Address)
	n.start()
	return n
}

func (n *node) String() string { return n.name }

func (n *node) data() string { return filepath.Join(n.Disk.Dir(), "data") }

func (n *node) clusterAddress() string { return n.Address + ":8447" }

// Write takes the node's log.
func (n *node) Write(b []byte) (int, error) {
	n.r.write(n.r.log, "%v %s", n, bytes.TrimSpace(b))
	if bytes.HasPrefix(b, []byte("keepmq: ")) {
		n.failure = string(bytes.TrimSpace(b))
	}
	return len(b), nil
}

func (n *node) start() {
	n.held = false
	args := []string{"serve", "--json", "--data", n.data(), "--mqtt", ":8883", "--https", ":8443"}
	if n.region != "" {
		args = append(args, "--cluster-address", n.clusterAddress())
	}
	status, fullDisk := -1, n.Disk.Full
	p := n.Start(func(ctx context.Context) { status = cli.Run(ctx, append(args, n.join...), nil, &n.stdout, n) })
	n.process = p
	go func() {
		<-p.Exited
		if status < 0 || n.held || n.removed {
			return
		}
		n.r.announce("%v has exited with status %d: %s", n, status, n.failure)
		if !n.mayExit && !fullDisk && !n.Disk.Full {
			n.r.abort("%v has stopped by itself: %s", n, n.failure)
		}
		time.Sleep(2 * time.Second)
		if n.process == p && !n.held && !n.removed {
			n.Crash()
			n.start()
		}
	}()
}

// kill ends the node by Crash or CutPower, and keeps it down.
func (n *node) kill(how func()) {
	n.held = true
	if n.process.Running() {
		n.killedAt[n.process] = n.r.now()
	}
	before := n.Disk.Paths()
	how()
	after := n.Disk.Paths()
	if lost := slices.DeleteFunc(before, func(path string) bool { return slices.Contains(after, path) }); len(lost) > 0 {
		n.r.write(n.r.log, "== %v has lost the files %v", n, lost)
	}
}

// keepmq runs a command in the caller's process.
func keepmq(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 40*time.Second)
	defer cancel()
	var out, problems strings.Builder
	if cli.Run(ctx, args, strings.NewReader(""), &out, &problems) != 0 {
		return out.String(), fmt.Errorf("%s %s: %s", args[0], args[1], strings.Join(strings.Fields(problems.String()), " "))
	}
	return out.String(), nil
}

// cluster runs keepmq cluster on the node's machine, and decodes its result unless that is nil.
func (n *node) cluster(result any, args ...string) error {
	out, err := "", fmt.Errorf("%v is down", n)
	if n.process.Running() {
		args = slices.Concat([]string{"cluster"}, args, []string{"--json", "--data", n.data()})
		<-n.Start(func(ctx context.Context) { out, err = keepmq(ctx, args...) }).Exited
	}
	if result != nil && out != "" {
		return errors.Join(err, json.Unmarshal([]byte(out), result))
	}
	return err
}

// admin runs a command as the administrator, through any node of the primary region.
func (r *run) admin(args ...string) (string, error) {
	login := fmt.Appendf(nil, `{"version": 1, "server": "https://%s:8443", "token": %q}`, pick(r.primary()...).Address, r.token)
	r.must(os.WriteFile(filepath.Join(os.Getenv("KEEPMQ_CONFIG_DIR"), "login.json"), login, 0o600))
	return keepmq(context.Background(), args...)
}

func (r *run) mustAdmin(args ...string) (out string) {
	r.must(retry(recoveryTime, func() (err error) {
		out, err = r.admin(args...)
		return err
	}))
	return out
}

// A roster is the part of a node's roster.json that the operator needs.
type roster struct {
	Version   uint64
	Primary   string
	Members   []struct{ Address string }
	Promotion cluster.Promotion
}

// roster returns the newest one on any disk.
func (r *run) roster() (newest roster) {
	for _, n := range r.nodes {
		var own roster
		text, _ := os.ReadFile(filepath.Join(n.data(), "cluster", "roster.json")) // a new node has none
		_ = json.Unmarshal(text, &own)
		if cmp.Or(cmp.Compare(own.Promotion.Epoch, newest.Promotion.Epoch), cmp.Compare(own.Version, newest.Version)) > 0 {
			newest = own
		}
	}
	newest.Primary = cmp.Or(newest.Primary, "main")
	return newest
}

func (r *run) members() []*node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return n.removed })
}

func (r *run) nodesIn(region string) []*node {
	return slices.DeleteFunc(r.members(), func(n *node) bool { return n.region != region })
}

func (r *run) primary() []*node { return r.nodesIn(r.roster().Primary) }

func (r *run) standby() []*node {
	if r.roster().Primary == "main" {
		return r.nodesIn("west")
	}
	return r.nodesIn("main")
}

// foundCluster sets up the cluster, as the manual says.
func (r *run) foundCluster() {
	first := r.addNode("main")
	var initial struct {
		LoginCode string `json:"login_code"`
	}
	r.must(retry(recoveryTime, func() error { return json.Unmarshal(first.stdout.Bytes(), &initial) }))
	r.signIn(first, initial.LoginCode)
	r.must(first.cluster(nil, "init", "--groups", fmt.Sprint(r.plan.groups)))
	r.awaitHealthy()

	regions := slices.Concat(
		slices.Repeat([]string{"main"}, r.plan.primaries-1),
		slices.Repeat([]string{"west"}, r.plan.standbys),
		slices.Repeat([]string{""}, r.plan.brokers))
	for _, region := range regions {
		r.invite(region)
	}
	r.awaitHealthy()
	r.orgs = []*org{r.newOrg("fleet1", r.plan.partitions), r.newOrg("fleet2", 1)}
	r.balance()
}

func (r *run) signIn(n *node, code string) {
	roots, err := os.ReadFile(filepath.Join(n.data(), "ca.pem"))
	r.must(err)
	r.must(os.WriteFile(os.Getenv("KEEPMQ_CA"), roots, 0o600))
	r.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost", MinVersion: tls.VersionTLS13}
	r.tls.RootCAs.AppendCertsFromPEM(roots)

	api := client.Client{Server: "https://" + n.Address + ":8443", HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: r.tls}}}
	signedIn, err := api.SignIn(context.Background(), client.SignIn{Code: code})
	r.must(err)
	r.token = signedIn.Token
}

// awaitHealthy waits until every node runs, and keepmq cluster status asks for nothing that a fault has caused.
func (r *run) awaitHealthy() {
	since := time.Now()
	r.must(retry(recoveryTime, func() error {
		for _, n := range r.members() {
			if !n.process.Running() {
				return fmt.Errorf("%v does not run", n)
			}
		}
		var status health.Cluster
		if err := pick(r.primary()...).cluster(&status, "status"); err != nil {
			return err
		}
		for _, p := range status.Problems {
			if !advice.MatchString(p.What) {
				return fmt.Errorf("the cluster stays unhealthy: %s; %s", p.What, p.Remedy)
			}
		}
		if status.Standby != nil && status.Standby.Complete.Before(since) {
			return errors.New("the standby stays behind")
		}
		return nil
	}))
	r.announce("the cluster is healthy")
}

// advice matches the problems that come from the cluster's shape and past.
var advice = regexp.MustCompile(`needs 3 nodes|keeps its data from before a promotion`)
