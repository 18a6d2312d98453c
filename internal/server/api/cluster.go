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
	Nodes    []ClusterNode    `json:"nodes"`
	Groups   []ClusterGroup   `json:"groups"`
	Problems []ClusterProblem `json:"problems"`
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
	out := Cluster{[]ClusterNode{}, []ClusterGroup{}, []ClusterProblem{}}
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
