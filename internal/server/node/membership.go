package node

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/operations/partitioning"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// membership is what control's services need to know of a cluster: a controlTerm, or noCluster.
// The services take nil to mean that there is no cluster.
type membership interface {
	keyHolders
	status() health.Cluster
	// names returns the names and addresses of all nodes, for the server certificate.
	names() []string
	groups() partitioning.Cluster
	// dialWorkers returns the way to a service's workers on the leaders of partitions.
	dialWorkers(service string) worklink.Dial
	recordingLeaders() *history.Leaders
	// settle returns a function that waits for the connections that have outlived the previous control.
	settle() func(context.Context)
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
func (noCluster) groups() partitioning.Cluster                 { return nil }
func (noCluster) dialWorkers(string) worklink.Dial             { return nil }
func (noCluster) recordingLeaders() *history.Leaders           { return nil }
func (noCluster) settle() func(context.Context)                { return nil }
func (noCluster) openRightsLog(context.Context) *rightslog.Log { return nil }
