package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam"
)

func (s *server) clusterRoutes(r router) {
	get(r, "/cluster", "get-cluster", "Show the nodes and groups of the cluster, and what is wrong", s.getCluster)
}

// Cluster is the state of the cluster. For a single server, the lists are empty.
type Cluster struct {
	Nodes        []ClusterNode    `json:"nodes" doc:"The storing nodes."`
	Groups       []ClusterGroup   `json:"groups"`
	Problems     []ClusterProblem `json:"problems"`
	Brokers      []ClusterNode    `json:"brokers,omitempty" doc:"The nodes that only hold connections."`
	Replicas     int              `json:"replicas,omitempty" doc:"The number of replicas that each group should have. Absent until all nodes are upgraded."`
	ReplaceAfter int64            `json:"replace_after_seconds,omitempty" doc:"How long a storing node may be away before others take its groups."`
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
	for _, g := range now.Groups {
		out.Groups = append(out.Groups, ClusterGroup(g))
	}
	for _, p := range now.Problems {
		out.Problems = append(out.Problems, ClusterProblem(p))
	}
	return &body[Cluster]{Body: out}, nil
}
