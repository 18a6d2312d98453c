package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/broker/brokerlink"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// certificatesFile has the front's last server certificates, sealed with the master key.
// A folder without that key does not get it.
const certificatesFile = "certificates.sealed"

// clusterWillGrace is mqtt.will_grace in a cluster, unless it is set.
const clusterWillGrace = 30 * time.Second

// retireTime is how long a cluster node that stops waits for others to take its groups.
const retireTime = 5 * time.Second

// A frontConfig says how a front reaches the rest of the server.
type frontConfig struct {
	dial    func(context.Context) (net.Conn, error) // reaches the hub of linkedFronts
	engine  engine.Engine
	engines func() []broker.LocalEngine // those in this process now; nil: none
	folder  *folder
	member  *Member                       // nil: the front is not part of a cluster
	now     func() time.Time              // as in broker.Config
	local   func(engine.PartitionID) bool // as in broker.Config
}

// A front is the half of the server that has the MQTT port, and no store.
type front struct {
	frontConfig
	log      *slog.Logger
	room     []byte // see headroom
	broker   *broker.Broker
	link     *brokerlink.Front
	listener net.Listener
	stopping atomic.Bool // see handOver
	carried  *inlet      // clients that came to control's port

	certificates servercert.Copy
	tickets      tickets
	master       *keyring.Master // seals certificatesFile
	configuring  sync.Mutex      // one configure at a time; guards saved
	saved        []byte          // what certificatesFile holds
	configured   chan struct{}   // signalled when control has sent settings
}

// openFront opens the MQTT port. It does not need control. Call run or close afterwards.
func openFront(ctx context.Context, c config.Config, log *slog.Logger, fc frontConfig) (_ *front, err error) {
	f := &front{room: make([]byte, headroom), frontConfig: fc, log: log, carried: newInlet(noAddr), configured: make(chan struct{}, 1)}
	f.master = fc.folder.master(c)
	growsAt()
	if fc.local == nil {
		fc.local = func(engine.PartitionID) bool { return true } // with nil, the broker would look for wills before it has a link
	}
	if f.engines == nil {
		f.engines = func() []broker.LocalEngine { return nil }
	}
	if err := f.loadCertificates(ctx); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the saved server certificates; waiting for new ones", "err", err)
	}
	link := brokerlink.FrontConfig{Dial: fc.dial, Log: log, Local: fc.local, Configure: f.configureFromControl,
		Picker: packettrace.Picker, Accept: f.carried.give, Resumed: f.adopt, Unlogged: records.HasOutsideStatus}
	if m := fc.member; m != nil {
		link.CheckReplica, link.CheckChain = m.checkLogin, m.checkChain
		link.HasReplica, link.DialReplica = m.cluster.HasControlReplica, m.cluster.DialLogins
	}
	f.link = brokerlink.NewFront(link)
	b := brokerConfig(c, fc.engine, log)
	b.Budget = newBudget(c)
	b.TLS, b.Local, b.Now, b.Shared = f.tlsConfig, fc.local, fc.now, fc.member != nil
	if b.Shared && c.MQTT.WillGrace == nil {
		b.WillGrace = clusterWillGrace
	}
	f.link.Fill(&b, c.Traces.Endpoint != "")
	if f.broker, err = broker.New(b); err != nil {
		return nil, err
	}
	if f.listener, err = listenMQTT(ctx, c, f.broker.TLS(), log); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *front) port() int { return f.listener.Addr().(*net.TCPAddr).Port }

// close closes a front that has not run.
func (f *front) close() error { return f.listener.Close() }

// tlsConfig presents the last known server certificates.
func (f *front) tlsConfig() *tls.Config {
	return serverTLS(&f.tickets, f.certificates.Get, f.link.VerifyClient)
}

// engineOptions connects an engine in this process to the broker and to control.
func (f *front) engineOptions() embedded.Options {
	return embedded.Options{Log: f.log, LimitLog: f.link.LimitLog(), Warn: f.link.Warn, Ended: f.broker.SessionEnded,
		Sealer: func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) { return f.link.Sealer(ctx, org) }}
}

// run serves until ctx ends, then drains. The link stays up until the last client has gone.
func (f *front) run(ctx context.Context) error {
	linked, unlink := context.WithCancel(context.WithoutCancel(ctx))
	var parts sync.WaitGroup
	defer parts.Wait()
	defer unlink()
	parts.Go(func() { f.link.Run(linked, f.broker) })
	parts.Go(func() { giveBack(linked, f.pack) })
	failed := make(chan error, 2)
	for _, ln := range []net.Listener{f.listener, f.carried} {
		parts.Go(func() { failed <- f.broker.Serve(ln) })
	}
	var err error
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	if f.member != nil {
		parts.Go(func() { f.member.closeSessionsInMinority(linked) })
		f.handOver(linked)
	}
	drain, cancel := context.WithTimeout(linked, drainTime)
	defer cancel()
	err = errors.Join(err, f.broker.Shutdown(drain))
	if err := f.link.Flush(drain); err != nil && !f.broker.Redirecting() {
		f.log.Info("the last disconnects and usage were not reported", "err", err)
	}
	return err
}

// handOver makes a cluster node unready, gives its groups to other nodes, and then ends its
// connections gradually. Without other nodes to go to, it leaves them to Shutdown.
func (f *front) handOver(ctx context.Context) {
	wasReady := f.ready() == nil
	f.stopping.Store(true)
	if wasReady {
		sleep.For(ctx, f.member.config.MQTT.DrainDelay)
	}
	f.carried.Close()
	f.listener.Close()
	f.member.sessions.SetStopping(true)
	retiring, cancel := context.WithTimeout(ctx, retireTime)
	defer cancel()
	if f.member.cluster.Retire(retiring) && !f.broker.Redirecting() {
		f.log.Info("stopping: this node leads no groups now, and its clients are disconnected one after the other")
		f.broker.Drain(ctx, f.member.config.MQTT.DrainTime)
	}
}

func (f *front) pack() {
	for _, e := range f.engines() {
		e.Pack()
	}
}

func (f *front) adopt(ctx context.Context) (err error) {
	for _, e := range f.engines() {
		err = errors.Join(err, f.broker.Adopt(ctx, e))
	}
	return err
}

func (f *front) configureFromControl(s brokerlink.Settings) error {
	select {
	case f.configured <- struct{}{}:
	default:
	}
	return f.configure(s)
}

// awaitSettings waits until control sends settings, as it does after a change of roots, or for the timeout.
// It reports false if ctx has ended.
func (f *front) awaitSettings(ctx context.Context, timeout time.Duration) bool {
	select {
	case <-f.configured:
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (f *front) configure(s brokerlink.Settings) error {
	f.configuring.Lock()
	defer f.configuring.Unlock()
	if len(s.Tickets) > 0 {
		f.tickets.kept.SetSessionTicketKeys(s.Tickets)
	}
	if err := f.certificates.Import(s.Certificates); err != nil {
		return err
	}
	if canSeal := f.master.Load(context.Background()) == nil; !canSeal || bytes.Equal(s.Certificates, f.saved) {
		return nil
	}
	sealed, err := f.master.Seal(certificatesFile, s.Certificates)
	if err == nil {
		err = f.folder.write(certificatesFile, sealed, 0o600)
	}
	f.saved = s.Certificates
	if err != nil { // a full disk must not keep clients out
		f.log.Warn("cannot save the server certificates", "err", err)
	}
	return nil
}

func (f *front) loadCertificates(ctx context.Context) error {
	sealed, err := os.ReadFile(f.folder.join(certificatesFile))
	if err != nil {
		return err
	}
	if err := f.master.Load(ctx); err != nil {
		return err
	}
	if f.saved, err = f.master.Open(certificatesFile, sealed); err != nil {
		return err
	}
	return f.certificates.Import(f.saved)
}

var errStopping = errs.E(errs.Unavailable, "this node is stopping; try another node")

// electionTime is how long a node stays ready without control. An election concerns all nodes
// at once, and a load balancer must not give up on all of them.
const electionTime = 5 * time.Second

// ready returns nil while a load balancer should send clients to this node of a cluster, and
// otherwise the reason, which anybody may read. It never waits.
func (f *front) ready() error {
	if f.stopping.Load() {
		return errStopping
	}
	m := f.member
	if err := m.checkPrimary(); err != nil {
		return err
	}
	unleased, why := f.link.Unleased()
	if why != nil && (!m.started.Load() || unleased > electionTime) {
		return why
	}
	if why != nil {
		return m.cluster.Minority()
	}
	// Require links to all groups only at the start. Later, one group without a leader must not make all nodes unready.
	if !m.started.Load() {
		if err := m.sessions.Linked(); err != nil {
			return err
		}
		m.started.Store(true)
	}
	return nil
}
