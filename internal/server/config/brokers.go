package config

// ClusterBroker reports whether the process is a broker of a cluster, which stores nothing. The role broker
// can also be linked to the role identity, and then stores the messages.
func (c Config) ClusterBroker() bool {
	return c.Only(RoleBroker) && len(c.Link.Peers) == 0
}

// validateMembership checks how the process becomes a part of a cluster.
func (c Config) validateMembership(fail func(format string, args ...any)) {
	if c.ClusterBroker() {
		c.validateBroker(fail)
		return
	}
	c.Cluster.validateSeeds(fail)
	if len(c.Cluster.Seeds) > 0 && c.CheckClusterRoles() != nil {
		fail("cluster.seeds: %w", ErrClusterRoles)
	}
}

func (c Config) validateBroker(fail func(format string, args ...any)) {
	if c.Cluster.SecretFile != "" {
		fail("cluster.secret_file: gives access to all data, so a broker must not have it; use cluster.broker_secret_file")
	}
	if c.Store.Driver != SQLite {
		fail("store: a broker must not have access to the database; remove this section")
	}
	if c.Edge.Enabled {
		fail("edge.enabled: is not available on a broker; run keepmq edge by itself")
	}
	hasSeeds, hasSecret := len(c.Cluster.Seeds) > 0, c.Cluster.BrokerSecretFile != ""
	if hasSeeds && !hasSecret {
		fail("cluster.broker_secret_file: must be set for a broker with seeds; see: keepmq manual guides/brokers")
	}
	if hasSecret && !hasSeeds {
		fail("cluster.seeds: must name at least one storing node for a broker with cluster.broker_secret_file")
	}
}
