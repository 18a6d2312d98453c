package keys

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// checkTime bounds the check of one node.
const checkTime = 12 * time.Second

// Status describes the keys of the installation.
type Status struct {
	keyring.KeyInfo // of the installation's key, which rotates with the master key
	Protection      keyring.Protection
	Nodes           []NodeStatus
	Problems        []string // each with its remedy
	Warnings        []string // things that work now, but will stop working
}

// NodeStatus describes one copy of the master key.
type NodeStatus struct {
	Name string
	Away bool // it did not answer, so only Problem is known
	keyring.Condition
}

// Status makes every node unlock its file, as it would at a start.
func (s *Service) Status(ctx context.Context, a iam.Actor) (Status, error) {
	if err := a.MayAdminister(); err != nil {
		return Status{}, err
	}
	return s.status(ctx)
}

// OrgStatus describes the key of an organisation.
func (s *Service) OrgStatus(ctx context.Context, a iam.Actor, org auth.OrgID) (keyring.KeyInfo, error) {
	if err := s.Access.May(ctx, a, org, rbac.OrgRead, rbac.Shared); err != nil {
		return keyring.KeyInfo{}, err
	}
	return s.Ring.Info(ctx, org)
}

func (s *Service) status(ctx context.Context) (Status, error) {
	info, err := s.Ring.Info(ctx, "")
	if err != nil {
		return Status{}, err
	}
	status := Status{KeyInfo: info, Protection: s.Ring.Master().Protection(), Nodes: s.checkNodes(ctx), Problems: []string{}}
	for _, n := range status.Nodes {
		if n.Warning != "" {
			status.Warnings = append(status.Warnings, n.Name+": "+n.Warning)
		}
		if problem := status.problemOf(n); problem != "" {
			status.Problems = append(status.Problems, n.Name+": "+problem)
		}
	}
	return status, nil
}

func (s Status) problemOf(n NodeStatus) string {
	switch {
	case n.Away:
		return n.Problem
	case n.Problem != "":
		return "it could not start again: " + n.Problem
	case n.Protection.Kind != s.Protection.Kind || n.Protection.Name != s.Protection.Name:
		return fmt.Sprintf("its master key is protected by %v, unlike the leader's; repeat keepmq key protect", n.Protection)
	case n.Newest != s.Master:
		return "a rotation has not finished; run keepmq key rotate"
	}
	return ""
}

func (s *Service) checkNodes(ctx context.Context) []NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	nodes := s.Topology.Nodes()
	all := make([]NodeStatus, len(nodes))
	var checks sync.WaitGroup
	for i, n := range nodes {
		checks.Go(func() {
			condition, err := n.Check(ctx)
			if err != nil {
				condition.Problem = err.Error()
			}
			all[i] = NodeStatus{Name: n.Name, Away: err != nil, Condition: condition}
		})
	}
	checks.Wait()
	return all
}
