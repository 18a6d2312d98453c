package alarm

// maxGaps limits the gaps that are remembered. Older gaps count as time in which the server listened.
const maxGaps = 100

// A gap is a time in which the server could not hear the devices.
type gap struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// A coverage says when the server has listened to an organisation's events. Only such time
// counts towards a silence or a delay.
type coverage struct {
	since int64 // nothing is known about earlier times; 0: nothing is known at all
	until int64 // every event that arrived earlier has been judged
	gaps  []gap // oldest first
}

// resume notes that the server has listened without a break from since.
func (c *coverage) resume(since int64) {
	if c.since == 0 {
		c.since, c.until = since, since
	}
	if since <= c.until {
		return
	}
	if n := len(c.gaps); n > 0 && c.gaps[n-1].To == c.until {
		c.gaps[n-1].To = since
	} else {
		c.gaps = append(c.gaps[max(n+1-maxGaps, 0):], gap{c.until, since})
	}
	c.until = since
}

// cutoff returns the latest time since which the server has listened for d. The count starts
// again after a gap of d or longer, in which even a healthy device could not have been heard.
func (c *coverage) cutoff(d int64) (_ int64, ok bool) {
	end, missing := c.until, d
	for i := len(c.gaps) - 1; i >= 0; i-- {
		g := c.gaps[i]
		if end-g.To >= missing {
			break
		}
		if g.To-g.From >= d {
			return 0, false
		}
		missing -= end - g.To
		end = g.From
	}
	return end - missing, end-missing >= c.since
}

// unheard returns for how long the server did not listen between two times.
func (c *coverage) unheard(from, to int64) int64 {
	total := max(min(to, c.since)-from, 0)
	for _, g := range c.gaps {
		total += max(min(to, g.To)-max(from, g.From, c.since), 0)
	}
	return total
}
