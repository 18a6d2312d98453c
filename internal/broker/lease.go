package broker

func (b *Broker) lease() error {
	if b.cfg.Lease == nil {
		return nil
	}
	return b.cfg.Lease()
}

// unleased returns the ending of a connection that notices the lapsed lease before Release does.
func (c *conn) unleased(why error) ending {
	c.released.Store(true)
	return endAway(why)
}
