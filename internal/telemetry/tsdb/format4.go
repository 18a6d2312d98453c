package tsdb

// Up to stored format 4, a channel's record had only its name, and the journal had neither flags
// nor times of arrival. Both are replaced by the first flush. Until an event arrives, a channel's
// newest reading counts as its last one from an event.

// measure fills in the state of a channel from its blocks.
func (c *channel) measure(x *blocks) error {
	for _, t := range [...]tier{days, hours, minutes, raw} { // the finest tier comes last, and decides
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

// arrivalUnknown is when an entry of the old journal arrived.
const arrivalUnknown = -1

// nextOfFormat4 is next for a record of the old journal.
func (d *decoder) nextOfFormat4(e *entry) {
	e.channel += d.signed()
	e.point = d.reading(e.point.Time)
	e.store, e.arrived = true, arrivalUnknown
}

// guessArrival makes an entry of the old journal an event, if it is the channel's latest so far.
func guessArrival(e entry, c *channel, latest *int64) *entry {
	e.arrived = 0
	if e.point.Time >= max(*latest, c.live.point.Time) {
		e.arrived, *latest = e.point.Time, e.point.Time
	}
	return &e
}
