package health

import (
	"fmt"
	"slices"
	"time"
)

// MaxStandbyLag is the lag from which a standby counts as behind.
const MaxStandbyLag = 30 * time.Second

// A Standby is a region that follows all groups without a vote.
type Standby struct {
	Region     string    `json:"region"`
	Nodes      []Node    `json:"nodes"`
	Complete   time.Time `json:"complete,omitzero"`     // it has all that was acknowledged before
	LagSeconds *float64  `json:"lag_seconds,omitempty"` // since Complete; nil: unknown
	LagBytes   *int64    `json:"lag_bytes,omitempty"`   // that it has yet to receive; nil: unknown
	Lacks      []int     `json:"lacks,omitempty"`       // the groups that it has no replica of
	Error      string    `json:"error,omitempty"`       // of one of its replicas
	Switching  bool      `json:"switching,omitempty"`   // it was the primary, and is still handing over
	Promoting  bool      `json:"promoting,omitempty"`   // the primary was just promoted
	Unchecked  bool      `json:"unchecked,omitempty"`   // the primary waits to hear that it was not promoted
}

// Lag describes LagSeconds for people.
func (s Standby) Lag() string {
	if s.LagSeconds == nil {
		return "unknown"
	}
	return fmt.Sprintf("%.1f s", *s.LagSeconds)
}

// Behind reports whether the standby's lag is unknown or too long.
func (s Standby) Behind() bool { return s.LagSeconds == nil || *s.LagSeconds > MaxStandbyLag.Seconds() }

// Copying reports whether the standby is receiving its first copy.
func (s Standby) Copying() bool {
	joining := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.State == Joining })
	return joining && s.LagSeconds == nil && len(s.Lacks) == 0 && s.Error == ""
}

// StandbyProblems returns the problems that keep the standby from taking over without a loss.
func (c Cluster) StandbyProblems() []Problem {
	c.Problems = nil
	for _, n := range c.Standby.Nodes {
		c.diagnoseNode(n, true)
	}
	c.diagnoseLag()
	return c.Problems
}

// diagnoseRegions adds the problems of a whole region, and reports whether they explain why groups have no leader.
func (c *Cluster) diagnoseRegions(minority error) bool {
	s := c.Standby
	switch {
	case s == nil:
		return false
	case s.Switching:
		c.add(true, "wait for it to finish; if one region is lost, run keepmq cluster promote in the other",
			"the switch from region %s to %s is under way, and needs both", s.Region, c.Region)
	case minority != nil && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Self }):
		c.add(true, "check that region and the link to it; if it is lost, run: keepmq cluster promote "+s.Region,
			"this standby does not reach the primary region %s, which may or may not be serving", c.Region)
	case minority == nil && s.Unchecked:
		c.add(true, "start all nodes of the standby or repair the link; if you are sure that it was not promoted, run: keepmq cluster resume",
			"this region was down, and serves nobody until it knows that standby %s has not taken over", s.Region)
	default:
		return false
	}
	return true
}

func (c *Cluster) diagnoseLag() {
	switch s := c.Standby; {
	case s == nil, s.Copying():
	case s.Error != "":
		c.add(false, "read that node's log", "standby %s", s.Error)
	case len(s.Lacks) > 0:
		c.add(false, "it gets them once its nodes run and have room on their disks", "standby %s has no copy of these groups: %s", s.Region, List(s.Lacks))
	case s.Behind():
		c.add(false, "if it does not catch up, check its nodes and the link to them", "the lag of standby %s is %s", s.Region, s.Lag())
	}
}
