package tsdb

// Up to stored format 4, a channel's record had only its name, and the journal had neither flags
// nor times of arrival. Both are replaced at the first flush. Until an event arrives, a channel's
// newest reading counts as its last one from an event.

// measure fills in the state of a channel from its blocks.
func (o *org) measure(c *channel) error {
	it, err := o.s.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer it.Close()
	x := newBlocks(o, it, c.id)
	c.dirty = true
	for _, t := range [...]tier{days, hours, minutes, raw} { // the finest one has the last word
		for ok := x.seek(t, instant{}); ok; ok = x.it.Next() {
			c.bytes += x.size()
		}
		if err := x.it.Error(); err != nil {
			return err
		}
		block, _, _ := x.load(t, instant{milli: endOfTime - 1}) // queries report a damaged block
		if len(block) == 0 {
			continue
		}
		last := block[len(block)-1]
		c.newest = instant{milli: last.Time + t.span() - 1}
		if t == raw {
			c.live = entry{point: last, arrived: last.Time}
		}
	}
	return nil
}

// replayFormat4 is replay for a record of the old journal.
func (o *org) replayFormat4(d *decoder, number int64, channels map[int64]*channel) {
	var id int64
	var p Point
	for len(d.b) > 0 {
		id += d.signed()
		p = d.reading(p.Time)
		c := channels[id]
		if c == nil || number <= c.through {
			continue
		}
		e := entry{point: p, store: true}
		if p.Time >= c.live.point.Time {
			e.arrived = p.Time
		}
		o.apply(c, &e)
	}
}
