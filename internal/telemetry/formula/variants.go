package formula

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// maxVariants bounds the variants that a Program keeps.
const maxVariants = 256

// variants are a Program for the units that devices have named, and for their further sensors.
type variants struct {
	mu    sync.Mutex // guards byKey
	byKey map[string]*Program
}

// get returns the variant with a key, which it builds if there is none.
func (v *variants) get(key []byte, build func() *Program) *Program {
	v.mu.Lock()
	defer v.mu.Unlock()
	if variant, known := v.byKey[string(key)]; known {
		return variant
	}
	if v.byKey == nil || len(v.byKey) == maxVariants {
		v.byKey = map[string]*Program{}
	}
	variant := build()
	v.byKey[string(key)] = variant
	return variant
}

// WithUnits returns the program for a device that has named the units of some channels. It has the same slots.
func (p *Program) WithUnits(named reading.ChannelUnits) *Program {
	if len(named) == 0 {
		return p
	}
	var space [128]byte
	key, differs := space[:0], false
	for slot := range p.Channels {
		own := p.namedUnit(slot, named)
		key, differs = append(append(key, own...), 0), differs || own != ""
	}
	if !differs {
		return p
	}
	return p.variants.get(key, func() *Program { return p.compileWith(named) })
}

// plain returns the program whose Channels are the names in the formulas.
func (p *Program) plain() *Program { return cmp.Or(p.unlabelled, p) }

// namedUnit returns the unit that a device has named for an input, if that converts and its type states none.
func (p *Program) namedUnit(slot int, named reading.ChannelUnits) string {
	own := named[p.Channels[slot]].Unit
	if m := p.meanings.Of(p.plain().Channels[slot]); !unit.IsKnown(own) || m != nil && (m.Unit != "" || m.Formula != nil) {
		return ""
	}
	return own
}

func (p *Program) compileWith(named reading.ChannelUnits) *Program {
	plain, meanings := p.plain(), maps.Clone(p.meanings)
	for slot, channel := range plain.Channels {
		own := p.namedUnit(slot, named)
		if own == "" {
			continue
		}
		m := *cmp.Or(p.meanings.Of(channel), &reading.Meaning{})
		m.Unit = own
		meanings[channel] = &m
	}
	variant, err := Compile(meanings)
	if len(plain.formulas) == 1 {
		variant, err = CompileOne(meanings, plain.Channels[0])
	}
	if err != nil {
		return p // units never decide whether a formula compiles
	}
	if p.unlabelled != nil {
		return variant.renamed(p.Channels)
	}
	return variant
}

// A formula also applies to each further sensor of a device. With celsius[id=2], the formula of warm gives warm[id=2].
// A sensor with an id has only its own inputs. One that an event's name or a topic tells apart also reads
// the plain channels that it does not have itself, such as a limit that comes in another event.

// ForSensor returns the program for the sensor with some labels, as from reading.CutOriginLabels, or nil if no formula reads its channels.
// labelled are the device's channels that have labels, sorted.
func (p *Program) ForSensor(labels string, labelled []string) *Program {
	has := make([]bool, len(p.Channels)) // by slot
	key := []byte(labels)
	for slot, channel := range p.Channels {
		if _, has[slot] = slices.BinarySearch(labelled, channel+labels); has[slot] {
			key = append(key, byte(slot))
		}
	}
	return p.variants.get(key, func() *Program { return p.forSensor(labels, has) })
}

func (p *Program) forSensor(labels string, has []bool) *Program {
	namesLabel := func(slot int) bool { return isLabelled(p.Channels[slot]) }
	channels := slices.Clone(p.Channels)
	for _, f := range p.formulas {
		has[f.output] = slices.ContainsFunc(f.triggers, func(slot int) bool { return has[slot] }) && !slices.ContainsFunc(f.triggers, namesLabel)
		has[f.output] = has[f.output] && len(p.Channels[f.output]+labels) <= reading.MaxName
		if !has[f.output] {
			continue
		}
		channels[f.output] = p.Channels[f.output] + labels
		for _, slot := range f.triggers {
			if has[slot] || reading.HasIDLabel(labels) {
				channels[slot] = p.Channels[slot] + labels
			}
		}
	}
	for _, f := range p.formulas {
		if !has[f.output] { // it is not computed for this sensor
			channels[f.output] = p.Channels[f.output]
		}
	}
	if sensor := p.renamed(channels); len(sensor.formulas) > 0 {
		return sensor
	}
	return nil
}

func isLabelled(channel string) bool {
	_, _, labelled := reading.CutLabel(channel)
	return labelled
}

// renamed returns a program with other names for its slots. It has only the formulas whose own channels are renamed.
func (p *Program) renamed(channels []string) *Program {
	other := newProgram(p.meanings)
	other.Channels, other.Metadata, other.unlabelled = channels, p.Metadata, p
	for slot, channel := range channels {
		other.slots[channel] = slot
		if _, isInput := p.failures[FailureChannel(p.Channels[slot])]; isInput {
			other.failures[FailureChannel(channel)] = slot
		}
	}
	for _, f := range p.formulas {
		if channels[f.output] != p.Channels[f.output] {
			other.formulas = append(other.formulas, f)
		}
	}
	return other
}

// ForSensors returns the program, followed by those for each of a device's further sensors. labelled is as in ForSensor.
func (p *Program) ForSensors(labelled []string) []*Program {
	all, seen := []*Program{p}, map[string]bool{}
	for _, channel := range labelled {
		if _, labels := reading.CutOriginLabels(channel); !seen[labels] {
			seen[labels] = true
			if sensor := p.ForSensor(labels, labelled); sensor != nil {
				all = append(all, sensor)
			}
		}
	}
	return all
}

// ForEvent returns the programs for the further sensors that have readings in an event. It calls labelled only if there are any.
func (p *Program) ForEvent(event []tsdb.Reading, labelled func() []string) (sensors []*Program) {
	var seen, all []string
	for i := range event {
		_, labels := reading.CutOriginLabels(event[i].Channel)
		if labels == "" || event[i].Text == reading.Continued || slices.Contains(seen, labels) {
			continue
		}
		if seen == nil {
			all = slices.Clone(labelled())
			for j := range event {
				all = append(all, event[j].Channel)
			}
			slices.Sort(all)
		}
		seen = append(seen, labels)
		if sensor := p.ForSensor(labels, all); sensor != nil {
			sensors = append(sensors, sensor)
		}
	}
	return sensors
}
