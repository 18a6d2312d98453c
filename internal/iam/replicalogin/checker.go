// Package replicalogin checks logins on a cluster node's replica of the control database.
//
// It runs the leader's own code, in a registry that can only read. Nobody tells that registry of changes,
// so its caches are never updated. Instead the whole registry is replaced, under two rules:
//
//  1. It was opened when the replica had applied the login's read index. So no cache is older than a change
//     that the client's node has heard of. Package brokerlink explains why that is enough for revocations.
//  2. After the check, the log of rights ends where it did when the registry was opened. So a grant never
//     combines cached rows with those of a later entry, and its position in the log is known.
//
// An error only means that the leader must decide. No refusal is cached.
package replicalogin

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// openPause is the time between two openings of a registry, as a multiple of how long the first took.
// An opening reads all organisations, and a stream of changes must not keep a node busy with that.
const openPause = 4

var (
	errBehind  = errors.New("the replica is behind")
	errChanged = errors.New("rights have just changed")
	errSetup   = errors.New("the leader has another release, limits, mqtt.quickstart or country database")
)

// A Config holds the dependencies of a Checker. Only Country may be nil.
type Config struct {
	Master *keyring.Master
	Setup  string // as in rightslog.New
	Log    *slog.Logger

	// As in registry.Config.
	Now     func() time.Time
	Limits  quota.Limits
	Country func(netip.Addr) (string, error)

	// Restored reads the last restores, and returns a function like broker.Config.Restored.
	Restored func(context.Context, store.Viewer) (func(auth.OrgID) string, error)
}

// A Replica is a node's copy of the database.
type Replica struct {
	DB      store.Viewer // comparable; a copy from the leader is another value
	Applied uint64       // DB has all changes up to this Raft index
}

// A Result describes a client that may connect.
type Result struct {
	Grant    *auth.Grant
	Restored string           // see broker.Config.Restored
	Newest   catchup.Position // the latest change that Grant may depend on
}

// A Checker checks the logins of one node. It is safe for concurrent use.
type Checker struct {
	cfg     Config
	current atomic.Pointer[view]

	opening  sync.Mutex // held while a view is opened, and never waited for; guards the fields below
	nextOpen time.Time
	logged   string // the leader's setup, once it was logged as different
}

// A view is a registry together with the state of the replica at which its caches began.
type view struct {
	Replica
	position catchup.Position
	verifier *verify.Service
	restored func(auth.OrgID) string
}

// New returns a Checker.
func New(c Config) *Checker { return &Checker{cfg: c} }

// Check admits a client by the rights as of readIndex or later. It does not wait for a replica that is behind.
func (c *Checker) Check(ctx context.Context, r Replica, readIndex uint64, login auth.Credentials) (Result, error) {
	ctx = context.WithoutCancel(ctx) // the queries are short, and watching a context costs each of them goroutines
	v, err := c.viewAt(ctx, r, readIndex)
	if err != nil {
		return Result{}, err
	}
	grant, err := v.verifier.VerifyOnReplica(ctx, login)
	if err != nil {
		return Result{}, err
	}
	last, _, err := rightslog.Last(ctx, r.DB)
	if err != nil {
		return Result{}, err
	}
	if last != v.position {
		c.current.CompareAndSwap(v, nil)
		return Result{}, errChanged
	}
	return Result{Grant: grant, Restored: v.restored(grant.Principal().Org), Newest: last}, nil
}

// CheckChain lets a client's certificates through the TLS handshake. That admits nobody: Check verifies them again.
func (c *Checker) CheckChain(ctx context.Context, r Replica, readIndex uint64, chain []*x509.Certificate) error {
	ctx = context.WithoutCancel(ctx) // as in Check
	v, err := c.viewAt(ctx, r, readIndex)
	if err != nil {
		return err
	}
	return v.verifier.VerifyChain(ctx, chain)
}

// viewAt returns a view of r that was opened at readIndex or later.
func (c *Checker) viewAt(ctx context.Context, r Replica, readIndex uint64) (*view, error) {
	if r.Applied < readIndex {
		return nil, errBehind
	}
	if v := c.current.Load(); v != nil && v.DB == r.DB && v.Applied >= readIndex {
		return v, nil
	}
	if !c.opening.TryLock() {
		return nil, errChanged
	}
	defer c.opening.Unlock()
	began := time.Now()
	if began.Before(c.nextOpen) {
		return nil, errChanged
	}
	v, err := c.open(ctx, r)
	c.current.Store(v)
	c.nextOpen = time.Now().Add(openPause * time.Since(began))
	return v, err
}

// open returns a view with empty caches. opening is held.
func (c *Checker) open(ctx context.Context, r Replica) (*view, error) {
	position, setup, err := rightslog.Last(ctx, r.DB)
	if err != nil {
		return nil, err
	}
	if setup != c.cfg.Setup { // this includes another schema, which comes with another release
		if setup != c.logged {
			c.logged = setup
			c.cfg.Log.Info("this node passes all logins to the leader of control", "reason", errSetup)
		}
		return nil, errSetup
	}
	db := &readOnly{replica: r.DB}
	ring, err := keyring.OpenWith(ctx, c.cfg.Master, db)
	if err != nil {
		return nil, err
	}
	restored, err := c.cfg.Restored(ctx, db)
	if err != nil {
		return nil, fmt.Errorf("read the last restores: %w", err)
	}
	authority, err := ca.OpenReadOnly(ctx, db, c.cfg.Now)
	if err != nil {
		return nil, err
	}
	services := registry.New(registry.Config{
		DB: db, Ring: ring, Issuer: authority, Log: c.cfg.Log, Now: c.cfg.Now, Limits: c.cfg.Limits, Country: c.cfg.Country,
	})
	// Otherwise each of the first logins would read the directory for itself.
	if _, err := services.Hostnames.Directory(ctx); err != nil {
		return nil, err
	}
	return &view{Replica: r, position: position, verifier: services.Verifier, restored: restored}, nil
}

// readOnly is a replica as a store.DB in which every write fails. It has keys of its own, because
// the leader of control uses the same replica with others.
type readOnly struct {
	store.KeyHolder
	store.ChangeFeed
	store.SharedCommits
	replica store.Viewer
}

func (db *readOnly) View(ctx context.Context, fn func(*store.Tx) error) error {
	return db.replica.View(ctx, db.WithKeys(fn))
}

// Update succeeds only if fn finds nothing to write.
func (db *readOnly) Update(ctx context.Context, fn func(*store.Tx) error) error {
	return db.View(ctx, fn)
}

func (*readOnly) Close() error { return nil }
