package plant

import "time"

// An Event is values that a source gave together, at most one for each channel.
type Event struct {
	Source string
	Device string           // TYPE:ID if the source is a device of its own
	Fields map[string]Field // by the channel's name within the source
	// OwnClock says that the times are by the machine's clock, and not by the agent's.
	OwnClock bool
}

// A Field is one value to record.
type Field struct {
	Value    any    // a bool, a string, a float64, an int64 or a uint64
	Spelling string // as in plan.Sample
	Time     time.Time
	Unit     string // set with a channel's first value, and then once an hour
}

// A Keep stores an event.
type Keep func(Event)

// rounds sorts the values of one report into as few events as can hold them: the first
// value of each channel goes into the first event, its second into the next, and so on.
type rounds struct {
	fields []map[string]Field
	counts map[string]int // by channel
}

func (r *rounds) add(channel string, f Field) {
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	round := r.counts[channel]
	if round == len(r.fields) {
		r.fields = append(r.fields, map[string]Field{})
	}
	r.fields[round][channel] = f
	r.counts[channel]++
}
