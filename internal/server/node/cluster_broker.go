package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/server/config"
)

// The services that the leaders of groups offer to brokers. They have names of their own, so that a caller's
// rights never depend on finding the caller in a list that changes.
const (
	serviceBrokerFront    = "broker-front"    // serviceFront without keys of messages
	serviceBrokerSessions = "broker-sessions" // serviceSessions without the server's own sessions
	serviceBrokerRetained = "broker-retained" // serviceEngine, limited to reading retained messages
)

// frontServices are the services that a Member's front dials.
type frontServices struct{ front, sessions, engine string }

var (
	storingServices = frontServices{serviceFront, serviceSessions, serviceEngine}
	brokerServices  = frontServices{serviceBrokerFront, serviceBrokerSessions, serviceBrokerRetained}
)

func (s frontServices) all() []string { return []string{s.front, s.sessions, s.engine} }

func brokerName(id uint64) string { return fmt.Sprint("broker-", id) }

// isBroker reports whether a data folder belongs to a broker of a cluster.
func isBroker(data string) bool { return cluster.IsBroker(filepath.Join(data, clusterFolder)) }

// RolesOf returns the roles of a process. A broker's data folder or invitation code overrides the default roles. code may be empty.
func RolesOf(c config.Config, code secret.String) []string {
	if c.CheckClusterRoles() == nil && (isBroker(c.Data) || cluster.IsBrokerCode(code)) {
		return []string{config.RoleBroker}
	}
	return c.Roles
}

// CheckBroker reports whether the roles, the data folder and the invitation agree on whether this is a broker. code may be empty.
func CheckBroker(c config.Config, code secret.String) error {
	invited, seeded := code.Reveal() != "", len(c.Cluster.Seeds) > 0
	switch {
	case !c.ClusterBroker() && isBroker(c.Data):
		return errs.E(errs.Conflict, "data: folder %s belongs to a broker of a cluster; name another one for this role", c.Data)
	case !c.ClusterBroker():
		return nil
	case invited && !cluster.IsBrokerCode(code):
		return errs.E(errs.Invalid, "--code: it is not a broker's; run keepmq cluster invite --role broker, or join with all roles and an empty folder")
	case invited && seeded:
		return errs.E(errs.Invalid, "cluster.seeds: a broker with seeds joins by itself; leave out --join and --code")
	case !invited && !seeded && !isBroker(c.Data):
		return errs.E(errs.Invalid, "link.peers.identity.secret_file: is missing; see: keepmq manual separate-roles. "+
			"A broker of a cluster needs cluster.seeds or --join instead; see: keepmq manual guides/brokers")
	}
	return (&folder{path: c.Data}).checkStoresNothing()
}

// checkStoresNothing keeps a broker out of a folder with a server's keys or data.
func (f *folder) checkStoresNothing() error {
	if !f.unused() || !f.lacks(masterFile) || IsMember(f.path) && !isBroker(f.path) {
		return errs.E(errs.Conflict, "data: folder %s has a server's keys or data; a broker starts with an empty folder, so name one with --data", f.path)
	}
	return nil
}

// openBrokerSeeds returns nil if c has no secret for brokers.
func openBrokerSeeds(c config.Config) (*cluster.Seeds, error) {
	if c.Cluster.BrokerSecretFile == "" {
		return nil, nil //nolint:nilnil // brokers are optional
	}
	const key = "cluster.broker_secret_file"
	shared, err := readSecret(key, c.Cluster.BrokerSecretFile)
	if err != nil {
		return nil, err
	}
	if c.Cluster.SecretFile != "" {
		other, err := readSecret("cluster.secret_file", c.Cluster.SecretFile)
		if err != nil {
			return nil, err
		}
		if other.Reveal() == shared.Reveal() {
			return nil, errs.E(errs.Invalid, "%s: has the secret of cluster.secret_file, which gives access to all data; make another one", key)
		}
	}
	seeds, err := cluster.NewBrokerSeeds(c.Cluster.SeedAddresses(), shared)
	if err != nil {
		return nil, errs.E(errs.Invalid, "%s: %v", key, err)
	}
	return seeds, nil
}

// brokerNewcomer describes a broker. Nobody dials its address, which only tells people where it runs.
func brokerNewcomer(c config.Config) cluster.Newcomer {
	host, port, _ := net.SplitHostPort(c.MQTT.Listen) // it is valid
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = outsideHost()
	}
	return cluster.Newcomer{Address: net.JoinHostPort(host, port), Names: machineNames(c)}
}

// RunBroker runs a Member without groups until ctx ends. With seeds, it joins first, and again whenever
// the cluster has forgotten it. It calls ready each time that it begins to serve. CheckBroker must have passed.
func RunBroker(ctx context.Context, c config.Config, version string, log *slog.Logger, ready func(Ready) error) error {
	seeds, err := openBrokerSeeds(c)
	if err != nil {
		return err
	}
	for {
		err := joinAsBroker(ctx, c, seeds, log)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // stopped while it was waiting
		}
		if err != nil {
			return err
		}
		m, err := OpenMember(ctx, c, version, log)
		if err != nil {
			return err
		}
		err = m.Run(ctx, false, ready)
		if errors.Is(err, cluster.ErrNewEpoch) {
			log.Warn("a region was promoted; restarting this broker")
			continue
		}
		if seeds == nil || !errors.Is(err, cluster.ErrForgotten) {
			return err
		}
		log.Warn("the cluster has forgotten this broker; joining again")
	}
}

// joinAsBroker joins through the seeds, if there are any. Meanwhile it answers health checks.
func joinAsBroker(ctx context.Context, c config.Config, seeds *cluster.Seeds, log *slog.Logger) (err error) {
	if seeds == nil {
		return nil
	}
	f, err := openFolder(c.Data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(f.join(waitingFile)), f.close()) }()
	stopProbes, err := serveWaiting(ctx, c, log, "this broker is waiting for its cluster; its log and keepmq cluster status say why")
	if err != nil {
		return err
	}
	defer stopProbes()
	return cluster.JoinAsBroker(ctx, f.join(clusterFolder), seeds, brokerNewcomer(c), func(why string) {
		log.Warn("waiting for the cluster", "reason", why)
		_ = f.write(waitingFile, []byte(why), 0o644) // the log has it too
	})
}

// openAsBroker is openCluster for a broker.
func (m *Member) openAsBroker() (err error) {
	m.cluster, err = cluster.Open(cluster.Config{
		Dir:     m.folder.join(clusterFolder),
		Version: m.version,
		Log:     m.log,
		Zone:    m.config.Cluster.Zone,
		Clients: m.clients,
		Shed:    m.shed,
		Trouble: m.health.Trouble,
	})
	return err
}

// announceBroker calls ready when the broker first serves, and returns when ctx ends.
func (m *Member) announceBroker(ctx context.Context, ready func(Ready) error) error {
	warned := time.Now()
	for why := m.front.ready(); why != nil; why = m.front.ready() {
		if time.Since(warned) > 10*time.Second {
			warned = time.Now()
			m.log.Warn("waiting for the cluster; see keepmq cluster status", "err", why)
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return nil
		}
	}
	if err := ready(m.ready(startInfo{})); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// A broker's HTTPS port answers probes and, with https.mqtt, accepts MQTT clients. It passes nothing on to control,
// not even encrypted traffic: a broker has the server's TLS key, so it could read passwords and sign-in codes.

func refuseRequest(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "this is a broker, which serves only messaging; the console and the API are on the storing nodes", http.StatusMisdirectedRequest)
}

// configureBrokerTLS lets probes through before control has sent a certificate, because a broker saves none.
func (w *webPort) configureBrokerTLS() {
	temporary := sync.OnceValues(temporaryCertificate)
	w.tls.Store(&tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if w.m.front.link.Served() {
				return w.m.front.certificates.Get(hello)
			}
			cert, err := temporary()
			return &cert, err
		},
	})
}
