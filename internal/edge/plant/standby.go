package plant

import (
	"slices"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// While a version is on trial, the MQTT sources of the last good one stand by, so that a rollback
// loses nothing. A machine can be polled again, but a message that was acknowledged is gone.
//
// A changed source gives each message first to its new points, and then to the old ones. An old
// point records a value only if the message has given its channel no good one. For example, with a
// typing mistake in the new topic of hall.watts, the old topic still feeds that channel. With a new
// scale, only the new point does. A removed source simply runs on. Neither shows in the report.

// addStandby gives the plant's changed MQTT sources their earlier versions. It returns boards for those that are removed.
func (p *Plant) addStandby(fallback *Plant) (hidden []*board) {
	if fallback == nil {
		return nil
	}
	owners := map[string]*board{} // by channel
	for _, b := range p.boards {
		for i := range b.source.Points {
			owners[b.source.Channel(b.source.Points[i].Name)] = b
		}
	}
	for _, old := range withProtocol(fallback.boards, true) {
		successor := p.successorOf(&old.source, fallback)
		if successor != nil && successor.source.Equal(&old.source) {
			continue
		}
		source := old.source
		source.Points = slices.DeleteFunc(slices.Clone(source.Points), func(point plan.Point) bool {
			owner := owners[source.Channel(point.Name)]
			return owner != nil && owner != successor // another source has taken the channel over
		})
		sharesSession := slices.ContainsFunc(p.boards, func(b *board) bool { return b != successor && b.source.SharesClientID(&source) })
		if len(source.Points) == 0 || successor == nil && sharesSession {
			continue
		}
		standby := p.newBoard(source, &channelNames{taken: map[string]bool{}})
		if successor == nil {
			hidden = append(hidden, standby)
			continue
		}
		successor.standby, successor.given = standby, map[string]bool{}
	}
	return hidden
}

// successorOf returns the MQTT source that replaces an old one: the source with the same name, or else a
// new source that reaches the broker in the same way. It returns nil if there is none.
func (p *Plant) successorOf(old *plan.Source, fallback *Plant) *board {
	candidates := withProtocol(p.boards, true)
	for _, b := range candidates {
		if b.source.Name == old.Name {
			return b
		}
	}
	for _, b := range candidates {
		s := &b.source
		isNew := !slices.ContainsFunc(fallback.boards, func(other *board) bool { return other.source.Name == s.Name })
		if isNew && b.standby == nil && s.Address == old.Address && s.Username == old.Username && s.ClientID == old.ClientID {
			return b
		}
	}
	return nil
}

// reportStandby is the plan.Report of the board's earlier version. It follows the board's own report of the same message.
func (b *board) reportStandby(samples []plan.Sample) {
	old := &b.standby.source
	samples = slices.DeleteFunc(samples, func(x plan.Sample) bool {
		return x.Point == plan.WholeSource || b.given[old.Channel(old.Points[x.Point].Name+x.Member)]
	})
	b.standby.report(samples)
}
