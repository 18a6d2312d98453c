package cluster

import (
	"errors"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A clusterVersion numbers what the nodes of a cluster can say to each other.
//
// Each node states its own when it applies to join, and in each report. Two nodes speak the lower of theirs, as in TLS.
// A release speaks its own version and the one before, so a running cluster is upgraded one release at a time. Stored
// data is another matter: every release reads that of all earlier ones.
//
// A new field that an older node may ignore needs no new version, and neither does a call whose caller handles
// rpc.ErrUnknownMethod. Links that separate roles use too, such as brokerlink and remoteengine, have only those two ways.
// For anything else, add a version here, and compare versionStamp.negotiated with it. When minVersion has
// reached that version, delete the comparison.
type clusterVersion int

const (
	// version1 is that of release 2164bd56. It has sessions that outlive their leader, placement, brokers and regions.
	version1 clusterVersion = iota + 1
	// version2 adds coalesced heartbeats, timelines, and the promises before a promotion.
	version2

	minVersion = version1
	ownVersion = version2
)

// A versionStamp is the part of a report or an application that states its sender's version.
type versionStamp struct {
	ClusterVersion clusterVersion
	// Version 1 has no number. It sets these flags instead, and expects them of others.
	Sessions, Places, Regions bool
}

var ownStamp = versionStamp{ClusterVersion: ownVersion, Sessions: true, Places: true, Regions: true}

// negotiated returns the version that this node speaks with the stamp's sender.
// It is below minVersion if there is none, and also for a node that is out of contact.
func (s versionStamp) negotiated() clusterVersion {
	if s.ClusterVersion == 0 && s.Regions { // the last flag that was added
		return version1
	}
	return min(s.ClusterVersion, ownVersion)
}

var (
	// errReleasesApart is shown on both nodes, as the reason why the other is unreachable.
	errReleasesApart = errs.E(errs.Conflict, "the two nodes' releases are too far apart; "+
		"upgrade the older node to release 2164bd56 or later, and see: keepmq manual guides/upgrade")
	errOlderApplicant = errs.E(errs.Invalid, "this node runs an older release than the cluster; upgrade it first")
	// errNotUpgraded is for a cluster from before version 1, until each of its nodes has come back. See beginPlacement.
	errNotUpgraded = errs.E(errs.Conflict, "the cluster still has nodes of an earlier release; upgrade or remove them first")
)

// isTooOld reports whether the node was last seen with a version below minVersion.
func (s *sighting) isTooOld() bool { return errors.Is(s.err, errReleasesApart) }

// answerReport answers getReport. Nodes are in contact only while reports arrive, so a refusal ends all other traffic too.
func (c *Cluster) answerReport(from, rosterVersion uint64) (report, error) {
	if p := c.peer(from); p != nil && p.seen.Load().isTooOld() {
		return report{}, errReleasesApart
	}
	return c.reportFor(rosterVersion), nil
}
