package opcua

import (
	"context"
	"hash/maphash"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// A point is the state of one of the source's points.
type point struct {
	index int
	node  *ua.NodeID // nil while its namespace is unknown

	// The value that was last reported.
	digest  uint64    // 0 before the first
	usable  bool      // it was good, and could be decoded
	at      time.Time // no later value gets an earlier time
	stamp   ticks     // its source timestamp, if it came from a Read
	members []string  // of the last usable value

	due      time.Time // when to read it next: to poll it, or for a heartbeat
	lateness int       // rises by 3 with each skipped poll, and falls by 1 with each that is on time

	item         *item // nil unless the server monitors it
	monitorAfter time.Time
	held         []heartbeat
}

// digestOf identifies a value and its quality. It is never 0.
func (w *watcher) digestOf(v dataValue) uint64 {
	if !good(v.status) {
		return uint64(code(v.status))
	}
	return max(maphash.Bytes(w.seed, v.variant), 1)
}

// record reports a value of a point. The point's times never decrease.
func (w *watcher) record(ctx context.Context, p *point, v dataValue, at time.Time) error {
	samples, fault, err := w.types.members(ctx, p.node, v)
	if err != nil {
		return err
	}
	if floor := p.floor(time.Now()); at.Before(floor) {
		at = floor
	}
	// Without its monotonic reading, the time compares as it will in the history.
	p.digest, p.usable, p.at = w.digestOf(v), fault == "", at.Round(0)
	if fault == "" {
		samples = p.addVanished(samples)
	}
	if len(samples) == 0 { // a fault, or an empty array
		samples = []plan.Sample{{Fault: fault}}
	}
	for i := range samples {
		samples[i].Point, samples[i].Time = p.index, p.at
	}
	w.add(samples...)
	return nil
}

// addVanished adds a gap for each member that the last value had and this one lacks, such
// as an optional field or the end of an array.
func (p *point) addVanished(samples []plan.Sample) []plan.Sample {
	if slices.EqualFunc(p.members, samples, func(member string, s plan.Sample) bool { return member == s.Member }) {
		return samples
	}
	before := p.members
	p.members = nil
	present := map[string]bool{}
	for _, s := range samples {
		p.members = append(p.members, s.Member)
		present[s.Member] = true
	}
	for _, member := range before {
		if !present[member] {
			samples = append(samples, plan.Sample{Member: member})
		}
	}
	return samples
}

// floor returns the earliest time that the point's next value can have. It is not after now,
// even if the agent's clock has been set back.
func (p *point) floor(now time.Time) time.Time {
	if p.at.After(now) {
		return now
	}
	return p.at
}

// timeOfChange returns when a point got a new value, which must be between the time of its last value
// and arrived. It uses the source timestamp if that fits, or else the server's timestamp, or else estimate.
func (w *watcher) timeOfChange(p *point, v dataValue, arrived, estimate time.Time) time.Time {
	earliest := p.floor(arrived).Add(-timeSlack)
	source, ok := w.session.clock.convert(v.source, arrived)
	if ok && !source.Before(earliest) {
		return earlier(source, arrived)
	}
	at := estimate
	if server, ok := w.session.clock.convert(v.server, arrived); ok && !server.Before(earliest) {
		at = earlier(server, arrived)
	}
	// A value that recovers from a fault keeps its old timestamp, so that is no problem.
	if v.source.valid() && p.usable && good(v.status) && source.Sub(at).Abs() > time.Minute {
		w.warnOf(p, "its source timestamp does not fit the server's clock, so it has the time when the server saw it; set the clock of the device behind the server")
	}
	return at
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func (w *watcher) warnOf(p *point, text string) {
	w.add(plan.Sample{Point: p.index, Warning: text})
}
