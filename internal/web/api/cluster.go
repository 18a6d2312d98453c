package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam"
)

func (s *server) clusterRoutes(r router) {
	get(r, "/cluster", "get-cluster", "Show the nodes and groups of the cluster, and what is wrong", s.getCluster)
}

// Cluster is the state of the cluster. For a single server, the lists are empty.
type Cluster struct {
	Nodes        []ClusterNode    `json:"nodes" doc:"The storing nodes of the primary region."`
	Groups       []ClusterGroup   `json:"groups"`
	Problems     []ClusterProblem `json:"problems"`
	Brokers      []ClusterNode    `json:"brokers,omitempty" doc:"The nodes that only hold connections."`
	Replicas     int              `json:"replicas,omitempty" doc:"The number of replicas that each group should have. Absent until all nodes are upgraded."`
	ReplaceAfter int64            `json:"replace_after_seconds,omitempty" doc:"How long a storing node may be away before others take its groups."`
	Region       string           `json:"region,omitempty" doc:"The primary region. Absent if there has never been another."`
	Standby      *ClusterStandby  `json:"standby,omitempty"`
}

// A ClusterStandby is a region that follows all groups, and serves no clients.
type ClusterStandby struct {
	Region     string        `json:"region"`
	Nodes      []ClusterNode `json:"nodes"`
	Complete   time.Time     `json:"complete,omitzero" doc:"It has all that was acknowledged before this time. Absent if unknown."`
	LagSeconds *float64      `json:"lag_seconds,omitempty" doc:"The time since then."`
	LagBytes   *int64        `json:"lag_bytes,omitempty" doc:"What it has yet to receive, without new artifacts. Absent if unknown."`
	Switching  bool          `json:"switching,omitempty" doc:"It was the primary, and is still handing over."`
}

// These give the parts of a Cluster their names in the OpenAPI document.
type (
	ClusterNode    health.Node
	ClusterGroup   health.Group
	ClusterProblem health.Problem
)

func (s *server) getCluster(_ context.Context, actor iam.Actor, _ *struct{}) (*body[Cluster], error) {
	if err := actor.MayAdminister(); err != nil {
		return nil, err
	}
	var now health.Cluster
	if s.cluster != nil {
		now = s.cluster()
	}
	out := Cluster{Nodes: []ClusterNode{}, Groups: []ClusterGroup{}, Problems: []ClusterProblem{}}
	out.Replicas, out.ReplaceAfter = now.Replicas, now.ReplaceAfter
	for _, n := range now.Brokers {
		out.Brokers = append(out.Brokers, ClusterNode(n))
	}
	for _, n := range now.Nodes {
		out.Nodes = append(out.Nodes, ClusterNode(n))
	}
	out.Region = now.Region
	if x := now.Standby; x != nil {
		out.Standby = &ClusterStandby{Region: x.Region, Complete: x.Complete, LagSeconds: x.LagSeconds, LagBytes: x.LagBytes, Switching: x.Switching}
		for _, n := range x.Nodes {
			out.Standby.Nodes = append(out.Standby.Nodes, ClusterNode(n))
		}
	}
	for _, g := range now.Groups {
		out.Groups = append(out.Groups, ClusterGroup(g))
	}
	for _, p := range now.Problems {
		out.Problems = append(out.Problems, ClusterProblem(p))
	}
	return &body[Cluster]{Body: out}, nil
}
