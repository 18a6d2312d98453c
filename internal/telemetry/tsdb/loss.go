package tsdb

import (
	"slices"
	"time"
)

// maxLossNames is how many channels a Loss names. A restore stores them in the audit log.
const maxLossNames = 100

// A Loss describes the data that a Salvage found to be missing.
type Loss struct {
	Channels []ChannelLoss // the first by name
	More     int           // how many others have lost something

	// The others are set only if there was no Outline.
	Estimated  bool // Channels may be incomplete, and has no counts
	Everything bool // no channel is left
	Recent     bool // possibly the readings of any channel that were stored last
	Unnamed    int  // channels that are gone together with their names
	Unknown    bool // possibly more of those
}

// A ChannelLoss describes the data that one channel lost.
type ChannelLoss struct {
	Name
	Readings *Period // around the lost readings; nil if there are none
	Count    int64   // of those; 0 if unknown
	All      bool    // no reading is left
	Averages *Period // around the lost averages of expired readings; nil if there are none
}

// A Period includes From and excludes To. An end that is unknown is zero.
type Period struct{ From, To time.Time }

func periodOf(from, to int64) *Period {
	var p Period
	if from > 0 {
		p.From = time.UnixMilli(from).UTC()
	}
	if to > 0 && to < endOfTime {
		p.To = time.UnixMilli(to).UTC()
	}
	return &p
}

// Loss returns what is missing, once the result of Filter has been read.
func (s *Salvage) Loss() Loss {
	var loss Loss
	if !s.outlined {
		loss = Loss{Estimated: true, Everything: len(s.channels) == 0, Recent: s.journalGap, Unnamed: len(s.orphans), Unknown: s.channelGap}
	}
	s.trimLost()
	loss.Channels, loss.More = s.lost, s.moreLost
	return loss
}

// noteLoss notes what a channel has lost, if anything.
func (s *Salvage) noteLoss(name Name, c *salvagedChannel) {
	var l ChannelLoss
	if s.outlined {
		l = c.exactLoss(s.horizon)
	} else {
		l = s.estimatedLoss(c)
	}
	if l.Readings == nil && l.Averages == nil {
		return
	}
	l.Name, l.All = name, l.Readings != nil && !c.hasReadings
	s.lost = append(s.lost, l)
	if len(s.lost) > 2*maxLossNames {
		s.trimLost()
	}
}

func (s *Salvage) trimLost() {
	slices.SortFunc(s.lost, func(a, b ChannelLoss) int { return a.Compare(b.Name) })
	kept := min(len(s.lost), maxLossNames)
	s.moreLost += len(s.lost) - kept
	s.lost = s.lost[:kept]
}

// exactLoss compares what was found with the Outline. Hourly averages from the horizon on
// are not lost, because Import computes them from the readings and the minutes.
func (c *salvagedChannel) exactLoss(horizon int64) ChannelLoss {
	var readings, averages tally
	if n := c.unflushed.count - c.journaled; n > 0 {
		readings.add(n, c.unflushed.from, c.unflushed.to)
	}
	for t, blocks := range c.blocks {
		for i, b := range blocks {
			if b.found || b.points <= 0 {
				continue
			}
			end := int64(endOfTime)
			if i+1 < len(blocks) {
				end = blocks[i+1].start.milli + 1
			} else if c.newest.milli >= b.start.milli { // up to stored format 4 it is unknown
				end = c.newest.milli + 1
			}
			switch {
			case tier(t) == raw:
				readings.add(b.points, b.start.milli, end)
			case tier(t) != hours:
				averages.add(b.points, b.start.milli, end)
			case b.start.milli < horizon:
				averages.add(b.points, b.start.milli, min(end, horizon))
			}
		}
	}
	l := ChannelLoss{Count: readings.count}
	if readings.count > 0 {
		l.Readings = periodOf(readings.from, readings.to)
	}
	if averages.count > 0 {
		l.Averages = periodOf(averages.from, averages.to)
	}
	return l
}

// estimatedLoss returns the period between the blocks that are next to the gaps.
func (s *Salvage) estimatedLoss(c *salvagedChannel) ChannelLoss {
	switch {
	case !c.hasReadings && (s.journalGap || c.found < c.bytes):
		return ChannelLoss{Readings: &Period{}}
	case !c.mayLackBlocks():
		return ChannelLoss{}
	case c.gaps == s.gaps: // a raw block follows the last gap
		return ChannelLoss{Readings: periodOf(c.from, c.to+1)}
	case c.newest.milli == 0: // its record has only a name
		return ChannelLoss{Readings: periodOf(c.from, endOfTime)}
	}
	return ChannelLoss{Readings: periodOf(c.from, c.newest.milli+1)}
}
