package cluster

import (
	"fmt"

	parts "github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

// A PartReport is the health of one part of a node's process.
type PartReport = parts.Report

// TroubleOf returns a node's latest reports about its parts, or nothing if it is unreachable.
func (c *Cluster) TroubleOf(node uint64) []PartReport {
	s := c.nodeObservation(node)
	if s.err != nil {
		return nil
	}
	return s.Trouble
}

// partProblems returns the problems of the nodes' parts, except those that Diagnose describes in more detail.
func (c *Cluster) partProblems(status health.Cluster) []health.Problem {
	var problems []health.Problem
	for _, n := range status.All() {
		for _, r := range c.TroubleOf(n.ID) {
			diagnosed := r.Kind == parts.Peer || r.Kind == parts.Replicas || r.Kind == parts.Disk && n.FreeBytes < health.MinFree
			if !diagnosed {
				problems = append(problems, health.Problem{What: n.Name() + ": " + r.Describe(), Remedy: r.Remedy})
			}
		}
	}
	return problems
}

// ReplicaProblem returns an error while a replica on this node cannot do its work.
func (c *Cluster) ReplicaProblem() error {
	for n := range c.roster.get().allGroups() {
		if problem := c.localStatus(n).Problem; problem != "" {
			return fmt.Errorf("group %d: %s", n, problem)
		}
	}
	return nil
}

// Relieved reports whether this node is unfit to lead a group, and another one can take it over.
func (c *Cluster) Relieved(group int) bool { return c.replacementLeader(c.Status(), group) != 0 }

func (c *Cluster) storeFailed(err error) {
	if c.cfg.StoreFailed == nil {
		go panic(err) // where no caller can recover it
		return
	}
	c.cfg.StoreFailed(err)
}
