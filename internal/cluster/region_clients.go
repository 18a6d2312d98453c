package cluster

// HasStandby reports whether the cluster has a standby region.
func (c *Cluster) HasStandby() bool { return c.roster.get().standby() != "" }

// MayHaveClients reports whether a node answers, and is not a standby that has sent its clients away.
func (c *Cluster) MayHaveClients(node uint64) bool {
	r := c.roster.get()
	return c.Answers(node) && (r.Switching || !r.isStandby(node))
}
