package tsdb

// readAheadBytes is the largest channel of which a scan reads all blocks. The next channel's blocks follow
// on disk, so this needs no seek, whereas finding a period needs one or two seeks in each tier.
const readAheadBytes = 16 << 10

// A readAhead is a copy of all blocks of one channel, still sealed.
type readAhead struct {
	channel int64 // the iterator is just behind its blocks; 0: there is none
	blocks  [days + 1][]sealedBlock
	space   []byte
}

type sealedBlock struct {
	start      instant
	key, value []byte
}

// readAhead copies the channel's blocks for load.
func (x *blocks) readAhead() error {
	a := &x.ahead
	if a.channel == 0 || a.channel+1 != x.channel {
		x.it.SetBounds(key(x.o.id, keyBlock, x.channel), key(x.o.id, keyBlock, pageOf(x.channel)+pageSize))
		x.it.First()
	}
	a.channel, a.space = x.channel, a.space[:0]
	for t := range a.blocks {
		a.blocks[t] = a.blocks[t][:0]
	}
	for ; x.it.Valid(); x.it.Next() {
		channel, t, start := parseBlockKey(x.o.id, x.it.Key())
		if channel != x.channel {
			break
		}
		if t <= days {
			a.blocks[t] = append(a.blocks[t], sealedBlock{start, a.keep(x.it.Key()), a.keep(x.it.Value())})
		}
	}
	return x.it.Error()
}

func (a *readAhead) keep(b []byte) []byte {
	a.space = append(a.space, b...)
	return a.space[len(a.space)-len(b):]
}

// loadAhead is load from what readAhead has copied.
func (x *blocks) loadAhead(t tier, at instant) (points []Point, next instant, err error) {
	all := x.ahead.blocks[t]
	c := cachedBlock{to: instant{milli: endOfTime}}
	for len(all) > 1 && !at.before(all[1].start) {
		all = all[1:]
		c.from = all[0].start
	}
	if len(all) > 1 {
		c.to = all[1].start
	}
	if len(all) > 0 {
		c.points, err = x.open(x.spare[t], t, all[0].key, all[0].value)
		x.spare[t] = nil
		if err != nil {
			return nil, c.to, err
		}
	}
	x.cache[t] = c
	return c.points, c.to, nil
}
