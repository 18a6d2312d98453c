// Package agent is the agent on a device. It enrols the device, reads its
// sensors, and brings the readings to the server.
//
// What it promises: the device's key is made on the device and never leaves
// it. A reading that was kept on disk reaches the server once and
// with its true time, however often the connection, the process or the
// power fails; what could not be kept or dated is counted, and the count is reported as
// a reading of the source "dropped". Readings arrive in order, unless the
// configuration lets live ones overtake a backlog. Every connection to the server has TLS.
// It writes to a machine only what a file on the device allows, at most once, and never late.
package agent

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/dialer"
	"github.com/keepmq/keepmq/internal/edge/sources"
	"github.com/keepmq/keepmq/internal/edge/tunnel"
)

// DefaultSpool is how many bytes of readings are kept while the server is away.
const DefaultSpool = 256 << 20

const (
	minSpool  = 1 << 20
	keepAlive = 30 * time.Second
	leastWait = time.Second
	mostWait  = time.Minute
)

// Config says how to run the agent. Server, Broker and CA are needed at the
// first start; later they replace what the folder remembers.
type Config struct {
	Dir    string // the agent's folder: key, certificate, readings
	Server string // https://host:port of the API
	Broker string // host:port for MQTT; "": the server's host and port 8883
	CA     []byte // PEM: the only authorities that are trusted
	// Token is asked for when the device has no certificate; it returns
	// the zero String if there is none.
	Token func() (secret.String, error)
	// SpareToken is asked for whenever the server refuses the certificate, or to renew an
	// expired one. It must not wait for a person. nil: there is never one.
	SpareToken func(expired bool) (secret.String, error)
	Interval   time.Duration // between two readings of Sources; 0: the folder's default
	Spool      int64         // bytes; 0: DefaultSpool
	Sources    []sources.Source
	Log        *slog.Logger
	// SpoolKey names a file with the spool's key; "": a systemd credential, or else a key in Dir.
	SpoolKey string
	// OnTrial reports whether an update may still be rolled back. It may be nil.
	OnTrial func() bool
	// Allow is what tunnels may reach; see tunnel.ParseAllowList. The server cannot change it.
	Allow []string
	// Writable is the file that lists what commands may write to; "": nothing. The server cannot change it.
	Writable string
	// Page is the address of the local page; "": nothing listens.
	Page string
	// NoRemoteConfig refuses new configurations and searches from the server.
	NoRemoteConfig bool
	// Clock and Dial stand in for the computer's clocks and network; both may be nil.
	Clock Clock
	Dial  Dial
	// Enrolled is told who the device is and its interval, before it first connects; may be nil.
	Enrolled func(Identity, time.Duration)
	// Update, if set, runs beside the agent, with the address of its updates and a client
	// that has its certificate. Connected must be set with it, and is told of each connection.
	Update    func(ctx context.Context, base string, client func() *http.Client)
	Connected func()
}

func (c Config) validate() error {
	var bad []error
	if c.Dir == "" {
		bad = append(bad, errors.New("the agent's folder is missing: give it with --dir"))
	}
	if c.Interval != 0 && c.Interval < 100*time.Millisecond || c.Interval > 24*time.Hour {
		bad = append(bad, fmt.Errorf("the interval is %v and must be between 100ms and 24h", c.Interval))
	}
	if c.Spool < minSpool {
		bad = append(bad, fmt.Errorf("the spool has %d bytes and needs %d at least", c.Spool, minSpool))
	}
	if _, err := tunnel.ParseAllowList(c.Allow); err != nil {
		bad = append(bad, err)
	}
	if err := errors.Join(bad...); err != nil {
		return errs.Wrap(errs.Invalid, err, "the agent cannot start")
	}
	return nil
}

// Run enrols the device if it has no certificate, and then reads its sensors
// and publishes the readings until ctx ends. It returns an error only if it
// cannot start: once started, it goes on whatever fails.
func Run(ctx context.Context, c Config) error {
	if c.Spool == 0 {
		c.Spool = DefaultSpool
	}
	if c.Clock == nil {
		c.Clock = systemClock()
	}
	if c.Dial == nil {
		c.Dial = dialer.Dial
	}
	if err := c.validate(); err != nil {
		return err
	}
	home, err := openFolder(c.Dir)
	if err != nil {
		return fmt.Errorf("open the agent's folder: %w", err)
	}
	defer home.Close() //nolint:errcheck // files are synced one by one
	lock, err := home.lock()
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // ends with the process anyway
	d, err := prepare(ctx, home, c)
	if err != nil {
		return err
	}
	c.Interval, d.defaultBatch = d.settings.pace(c.Interval)
	if c.Enrolled != nil {
		c.Enrolled(d.identity, c.Interval)
	}
	return d.run(ctx, c)
}

// A device is an agent that is enrolled.
type device struct {
	home     *folder
	settings settings
	roots    atomic.Pointer[x509.CertPool] // replaced when the server names others
	server   *server
	identity Identity
	current  atomic.Pointer[tls.Certificate]

	clock        Clock
	dialTCP      Dial
	traffic      trafficCounter
	defaultBatch time.Duration
	firstStart   bool // the folder is new

	unrenewable atomic.Pointer[tls.Certificate] // the last one that the server refused to renew

	replacing sync.Mutex // held while the certificate is renewed or replaced; guards server

	// Only the uplink uses these.
	spareToken func(expired bool) (secret.String, error)
	spentToken secret.String // the last one that got a certificate
	wrongToken secret.String // the last one that was for another device
	whyWrong   error         // the refusal of wrongToken
	sharedPort bool          // MQTT last answered on the HTTPS port
}

// prepare makes sure that there is a certificate.
func prepare(ctx context.Context, home *folder, c Config) (*device, error) {
	kept, err := loadSettings(home)
	if err != nil {
		return nil, err
	}
	d := &device{home: home, settings: kept.with(c), spareToken: c.SpareToken, clock: c.Clock, firstStart: kept.Client == ""}
	d.dialTCP = c.Dial
	roots, err := d.settings.check()
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the agent cannot start")
	}
	d.roots.Store(roots)
	d.server = &server{url: d.settings.Server, roots: roots, now: d.clock.now, dial: d.dialTCP}
	if err := checkPrivate(home); err != nil {
		return nil, err
	}
	key, err := openKey(home)
	if err != nil {
		return nil, err
	}
	cert, err := d.certificate(ctx, key, c)
	if err != nil {
		return nil, err
	}
	if d.identity, err = identityOf(cert.Leaf); err != nil {
		return nil, err
	}
	if was := d.settings.Client; was != "" && was != d.identity.ClientID() {
		return nil, &Problem{fmt.Sprintf("this folder belongs to %s, and the certificate is for %s", was, d.identity.ClientID()),
			"give the other device a folder of its own with --dir", nil}
	}
	d.settings.Client = d.identity.ClientID()
	d.current.Store(cert)
	if d.settings != kept {
		return d, d.settings.save(home)
	}
	return d, nil
}

// certificate returns the one that is kept, or enrols. An expired one is left to the renewer,
// so that reading never waits for the server.
func (d *device) certificate(ctx context.Context, key *ecdsa.PrivateKey, c Config) (*tls.Certificate, error) {
	cert, err := loadCertificate(d.home, key)
	if err != nil || cert != nil {
		return cert, err
	}
	token, err := c.Token()
	if err != nil {
		return nil, err
	}
	if token.Reveal() == "" {
		return nil, &Problem{"this device is not enrolled, and there is no enrolment token", askForToken + " and pipe it in with --token-stdin", nil}
	}
	c.Log.Info("enrolling", "server", d.settings.Server)
	d.spentToken = token
	return d.enrolKey(ctx, keyFile, token)
}

// enrolKey gets a certificate for the key in the file name.
func (d *device) enrolKey(ctx context.Context, name string, token secret.String) (*tls.Certificate, error) {
	return withGoodKey(d.home, name, func(key *ecdsa.PrivateKey) (*tls.Certificate, error) {
		return enrol(ctx, d.home, d.server, key, token, d.settings.Client)
	})
}

// run joins the sampler, the station, the uplink and the renewer until ctx ends.
func (d *device) run(ctx context.Context, c Config) error {
	store, err := openFolder(filepath.Join(c.Dir, "spool"))
	if err != nil {
		return fmt.Errorf("open spool: %w", err)
	}
	defer store.Close() //nolint:errcheck // files are synced one by one
	s, p, err := openSpool(store, c.Spool, c.Log)
	if err != nil {
		return err
	}
	defer s.close()
	keys, err := loadSpoolKeys(d.home, c)
	if err != nil {
		return err
	}
	if err := s.useKeys(keys); err != nil {
		return err
	}
	renewed := make(chan struct{}, 1)
	log := c.Log.With("org", d.identity.Org, "device", d.identity.Type+":"+d.identity.ID)
	st, err := d.openStation(ctx, c, s, log)
	if err != nil {
		return err
	}
	up := newUplink(s, p, uplink{
		liveFirst: st.supervisor.liveFirst.Load, note: st.noteUplink, refused: &st.supervisor.refused,
		batch: st.supervisor.batch, hurried: st.collector.hurries, settleTimes: st.settleTimes, payloadOf: st.timeline.payloadOf,
		dial: d.dial, reset: d.reset, topic: d.identity.topic, renewed: renewed, log: log,
		backoff: sleep.Backoff{Min: leastWait, Max: mostWait, Jitter: true},
	})
	fresh := &renewer{current: &d.current, now: d.clock.now, renewed: renewed, log: log}
	fresh.renew = func(ctx context.Context, old *tls.Certificate) (*tls.Certificate, error) {
		return d.renewCertificate(ctx, old, log)
	}
	var all sync.WaitGroup
	d.startUpdates(ctx, c, up, &all)
	all.Go(func() { st.run(ctx) })
	all.Go(func() { up.run(ctx) })
	all.Go(func() { fresh.run(ctx) })
	all.Wait()
	return nil
}
