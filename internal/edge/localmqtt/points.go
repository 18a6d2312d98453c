package localmqtt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// doubtFieldAfter is how many messages may lack a field that has never been seen, before a problem is
// reported. Many devices send only the fields that changed.
const doubtFieldAfter = 10

// points turns the messages of one source into samples.
type points struct {
	source  *plan.Source
	filters []topic.Filter    // by point
	tree    topic.Tree[[]int] // the points of each filter
	times   timeReader

	found  []bool // by point: a message has had its field
	misses []int  // by point: the messages that lacked it until then
	// heard holds the time of each channel's last value, or the zero time once the channel has been reported as silent.
	heard map[channel]time.Time
}

// A channel is a point, or one of its members: a topic that its wildcards match, or a value in its field.
type channel struct {
	point  int
	member string
}

func newPoints(s *plan.Source, now time.Time) (*points, error) {
	zone, err := s.Zone()
	if err != nil {
		return nil, err
	}
	p := &points{
		source: s,
		times:  timeReader{field: s.TimeField, zone: zone, clocks: map[string]reading.Clock{}},
		found:  make([]bool, len(s.Points)),
		misses: make([]int, len(s.Points)),
		heard:  map[channel]time.Time{},
	}
	for i := range s.Points {
		filter, err := topic.ParseFilter(s.Points[i].Topic)
		if err != nil {
			return nil, err
		}
		p.filters = append(p.filters, filter)
		p.tree.Update(filter, func(others []int, _ bool) ([]int, bool) { return append(others, i), true })
		p.heard[channel{point: i}] = now
	}
	return p, nil
}

// inherit copies the state of the points that an edit has not changed. untouched
// maps their new indexes to their old ones.
func (p *points) inherit(old *points, untouched map[int]int) {
	moved := map[int]int{}
	for i, was := range untouched {
		p.found[i], p.misses[i] = old.found[was], old.misses[was]
		delete(p.heard, channel{point: i})
		moved[was] = i
	}
	for c, at := range old.heard {
		if i, stays := moved[c.point]; stays {
			p.heard[channel{i, c.member}] = at
		}
	}
	p.times.clocks = old.times.clocks
}

// subscribed returns a fault for each point whose subscription the broker refuses.
func (p *points) subscribed(refused []topic.Filter) (samples []plan.Sample) {
	for i, filter := range p.filters {
		k := slices.IndexFunc(refused, filter.Overlaps)
		if k >= 0 {
			samples = append(samples, plan.Sample{Point: i, Fault: fmt.Sprintf("the broker refuses the subscription to %s; check its ACL", refused[k])})
			p.heard[channel{point: i}] = time.Time{}
		}
	}
	return samples
}

// receive returns the samples in a message.
func (p *points) receive(name string, body []byte, retained bool, now time.Time) (samples []plan.Sample) {
	parsed, err := topic.ParseName(name)
	if err != nil {
		return nil
	}
	var matching []int
	p.tree.Match(parsed, func(some []int) { matching = append(matching, some...) })
	if len(matching) == 0 {
		return nil
	}
	content := parse(body)
	at, timeWarning := p.times.read(name, content, now)
	for _, i := range matching {
		point := &p.source.Points[i]
		paths := content.pathsAt(point.Field)
		if len(paths) == 0 {
			samples = append(samples, p.missed(i, content.flaw)...)
		}
		warning := cmp.Or(p.times.listWarning(content, point.Field, paths, now), timeWarning)
		for _, path := range paths {
			x := plan.Sample{Point: i, Member: memberOf(point.Topic, name), Time: at}
			if path != point.Field {
				x.Member += "." + strings.TrimPrefix(path, point.Field+".")
			}
			x.Value = sampleValue(content.values[path], point.Type == "string")
			if _, isNumber := plan.Float(x.Value); isNumber {
				x.Spelling = content.spellingOf(path)
			}
			x.Unrecorded = retained && at.IsZero()
			if x.Value != nil {
				x.Warning = warning
			}
			p.hear(channel{i, x.Member}, now)
			samples = append(samples, x)
		}
	}
	return samples
}

// missed returns what to report about a message that lacks a point's field.
func (p *points) missed(point int, flaw string) []plan.Sample {
	if flaw != "" {
		return []plan.Sample{{Point: point, Warning: flaw}}
	}
	if p.found[point] {
		return nil
	}
	p.misses[point]++
	if p.misses[point] != doubtFieldAfter {
		return nil
	}
	return []plan.Sample{{Point: point, Fault: "messages arrive, and none has had a value there; check field"}}
}

func (p *points) hear(c channel, now time.Time) {
	p.found[c.point] = true
	if c.member != "" {
		delete(p.heard, channel{point: c.point}) // its members are watched instead
	}
	_, known := p.heard[c]
	if known || len(p.heard) < plan.MaxPoints {
		p.heard[c] = now
	}
}

// silent returns a fault for each channel that has just been without a value for too long.
func (p *points) silent(now time.Time) (samples []plan.Sample) {
	for c, at := range p.heard {
		if at.IsZero() || now.Sub(at) <= p.source.Timeout {
			continue
		}
		p.heard[c] = time.Time{}
		fault := fmt.Sprintf("no message for %v has had it; check the device, the topic and the field", p.source.Timeout)
		samples = append(samples, plan.Sample{Point: c.point, Member: c.member, Fault: fault})
	}
	return samples
}
