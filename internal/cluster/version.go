package cluster

import (
	"github.com/keepmq/keepmq/internal/base/errs"
)

// A clusterVersion is a version of the protocol between the nodes of a cluster. Each version includes all lower ones.
//
// Each node states its own when it applies to join, and in each report. Two nodes speak the lower of theirs, as in TLS,
// so a running cluster can be upgraded one node at a time. A node that is out of contact counts as the lowest version.
//
// A new field that an older node may ignore needs no new version, and neither does a call whose caller handles rpc.ErrUnknownMethod.
// Links that are also used between separate roles, such as brokerlink and remoteengine, can change only in those two ways.
// For anything else, add a version at the end of this list, and compare the negotiated one with it.
type clusterVersion int

// The numbers are sent to other nodes, and must not change.
const (
	// versionRelay is that of release f921f4f. A node relays its clients to the leader of their group.
	versionRelay clusterVersion = iota
	// versionSessions keeps clients on the node that accepted them. Their sessions outlive a change of leader.
	versionSessions
	// versionPlacement follows roster.Placement. Below it, every node has every group, and files travel in the log.
	versionPlacement
	// versionRegions is that of release 2164bd56. It adds the standby region.
	versionRegions
	// versionHeartbeats accepts coalesced heartbeats.
	versionHeartbeats
	// versionHomes understands engine.Layout.Homes: homes by client identifier, and partitions that are added under connected clients.
	versionHomes

	ownVersion = versionHomes
)

// A versionStamp is the part of a report or an application that states its sender's version.
type versionStamp struct {
	ClusterVersion clusterVersion
	// Earlier releases send no number. They set these flags instead, and look for them in what they receive.
	// Only this file uses them, and a new version gets none.
	Sessions, Places, Regions, Heartbeats bool
}

var ownStamp = versionStamp{ClusterVersion: ownVersion, Sessions: true, Places: true, Regions: true, Heartbeats: true}

// negotiated returns the version that this node speaks with the stamp's sender.
func (s versionStamp) negotiated() clusterVersion {
	switch {
	case s.ClusterVersion != 0:
		return min(s.ClusterVersion, ownVersion)
	case s.Heartbeats:
		return versionHeartbeats
	case s.Regions:
		return versionRegions
	case s.Places:
		return versionPlacement
	case s.Sessions:
		return versionSessions
	default:
		return versionRelay
	}
}

// negotiated returns the version that this node speaks with the report's sender.
// Earlier releases set Places only in applications. In their reports, a RosterVersion says the same.
func (r *report) negotiated() clusterVersion {
	stamp := r.versionStamp
	stamp.Places = r.RosterVersion != 0
	return stamp.negotiated()
}

// requiredVersion returns the lowest version of a node that can store this cluster's data.
func (r *roster) requiredVersion() clusterVersion {
	switch {
	case r.MinVersion != 0:
		return r.MinVersion
	case r.hasRegions():
		return versionRegions
	case r.placed():
		return versionPlacement
	default:
		return versionRelay
	}
}

// RequireHomes reports whether all nodes, including brokers and the standby, have versionHomes.
// Once they have, it keeps older ones from joining. Only the leader of control can call it.
func (c *Cluster) RequireHomes() (bool, error) {
	l := c.leader(Control)
	if l == nil {
		return false, errNoLeader
	}
	upgraded := true
	err := l.edit(func(r *roster) error {
		if r.MinVersion >= versionHomes {
			return errNoChange
		}
		for _, m := range r.everybody() {
			if c.nodeObservation(m.ID).negotiated() < versionHomes {
				upgraded = false
				return errNoChange
			}
		}
		r.MinVersion = versionHomes
		return nil
	})
	return upgraded, err
}

// A Release is the oldest kind of node that handles some change correctly.
type Release clusterVersion

// The releases, by their stored formats. A node that is older than the last clusterVersion of its format counts as the previous format.
const (
	Format17 = Release(versionRegions)
	Format18 = Release(versionHomes)
)

// CheckUpgraded refuses a change that a node older than least would handle wrongly, and names that node. The parameter what
// is the subject of the error's sentence. It changes nothing and never waits, so it may be called in a transaction.
func (c *Cluster) CheckUpgraded(least Release, what string) error {
	r := c.roster.get()
	if r.requiredVersion() >= clusterVersion(least) {
		return nil
	}
	for _, m := range r.everybody() {
		s := c.nodeObservation(m.ID)
		if s.negotiated() >= clusterVersion(least) {
			continue
		}
		if s.err != nil {
			return errs.E(errs.Conflict, "%s must wait until all nodes are upgraded, and node %d is unreachable and may be too old; "+
				"start it with this release, or remove it", what, m.ID)
		}
		return errs.E(errs.Conflict, "%s must wait until all nodes are upgraded, and node %d is too old; upgrade it", what, m.ID)
	}
	return nil
}
