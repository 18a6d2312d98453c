package node

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/services"
)

// membership is control's view of its cluster: a controlTerm, or noCluster.
type membership interface {
	keyHolders
	status() health.Cluster
	// names returns the names and addresses of all nodes, for the server certificate.
	names() []string
	forServices() services.Cluster
	// openRightsLog returns the log of changes of rights. Separate roles have none,
	// because their database can be changed offline between two runs of identity.
	openRightsLog(context.Context) *rightslog.Log
}

// keyHolders are the methods of keys.Topology that concern nodes with the master key.
type keyHolders interface {
	Nodes() []keys.Node
	HoldNodes() (release func(), err error)
	HasStandby() bool
	AwaitStandby(context.Context) error
}

// noCluster is the membership of a single server, and of separate roles.
type noCluster struct{ s *state }

func (c noCluster) Nodes() []keys.Node { return keys.Alone{Master: c.s.ring.Master()}.Nodes() }

func (noCluster) HoldNodes() (func(), error)                   { return func() {}, nil }
func (noCluster) HasStandby() bool                             { return false }
func (noCluster) AwaitStandby(context.Context) error           { return nil }
func (noCluster) status() health.Cluster                       { return health.Cluster{} }
func (noCluster) names() []string                              { return nil }
func (noCluster) forServices() services.Cluster                { return services.Cluster{} }
func (noCluster) openRightsLog(context.Context) *rightslog.Log { return nil }
