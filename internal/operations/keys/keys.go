// Package keys rotates an installation's keys and changes what protects its master key, while it runs.
//
// A rotation has two steps. First every node durably adds a new master key to its file. Then one
// transaction wraps all data keys with it, each with a new generation. A crash before that commit
// leaves an unused key in some files, and nothing else. With a standby region, the new generations
// are staged in between, so that they arrive there before any data that they seal.
package keys

import (
	"context"
	"log/slog"
	"sync"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Master is one copy of the master key: a keyring.Master here or on another node.
type Master interface {
	Check(ctx context.Context) (keyring.Condition, error)
	Try(ctx context.Context, p *keyring.Protection) error
	Apply(ctx context.Context, u keyring.Update) error
}

// A Node is a process with a copy of the master key.
type Node struct {
	Name string
	Master
}

// A Topology is the processes that hold keys.
type Topology interface {
	// Nodes returns all that have the master key, including this one.
	Nodes() []Node
	// HoldNodes keeps nodes from joining and leaving until release is called.
	HoldNodes() (release func(), err error)
	// Refresh returns when all processes use the stored key of org or, for "", all stored keys.
	Refresh(ctx context.Context, org auth.OrgID) error
	// HasStandby reports whether there are standby replicas, in which each store may lag independently.
	HasStandby() bool
	// AwaitStandby returns when the standby replicas have all committed data, or at once if there are none.
	AwaitStandby(ctx context.Context) error
}

// Config holds the dependencies of a Service.
type Config struct {
	DB   store.DB
	Ring *keyring.Ring
	Log  *slog.Logger
	// MayTakeKeys checks who may change the master key.
	MayTakeKeys func(context.Context, iam.Actor) error

	Access   access.Checker // only for an organisation's key
	Alerts   *alert.Service // nil: problems are only logged
	Topology Topology       // nil: this process is the only one
}

// A Service manages the keys of an installation. It is safe for concurrent use.
type Service struct {
	Config
	rotating sync.Mutex // one rotation of all keys at a time
}

// New returns a Service.
func New(c Config) *Service {
	if c.Topology == nil {
		c.Topology = Alone{c.Ring.Master()}
	}
	return &Service{Config: c}
}

// Alone is the Topology of a process that shares its keys with no other.
type Alone struct{ Master *keyring.Master }

// Nodes implements Topology.
func (a Alone) Nodes() []Node { return []Node{{Name: "this server", Master: a.Master}} }

// HoldNodes implements Topology.
func (Alone) HoldNodes() (func(), error) { return func() {}, nil }

// Refresh implements Topology.
func (Alone) Refresh(context.Context, auth.OrgID) error { return nil }

// HasStandby implements Topology.
func (Alone) HasStandby() bool { return false }

// AwaitStandby implements Topology.
func (Alone) AwaitStandby(context.Context) error { return nil }
