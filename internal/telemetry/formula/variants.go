package formula

import (
	"maps"
	"sync"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// maxVariants bounds the variants that a Program keeps.
const maxVariants = 256

// variants are a Program compiled for the units that devices have named.
type variants struct {
	mu      sync.Mutex // guards byUnits
	byUnits map[string]*Program
}

// WithUnits returns the program for a device that has named the units of some channels. It has the same slots.
func (p *Program) WithUnits(named reading.ChannelUnits) *Program {
	if len(named) == 0 {
		return p
	}
	var space [128]byte
	key, differs := space[:0], false
	for _, channel := range p.Channels {
		own := p.namedUnit(channel, named)
		key, differs = append(append(key, own...), 0), differs || own != ""
	}
	if !differs {
		return p
	}
	p.variants.mu.Lock()
	defer p.variants.mu.Unlock()
	if variant := p.variants.byUnits[string(key)]; variant != nil {
		return variant
	}
	if p.variants.byUnits == nil || len(p.variants.byUnits) == maxVariants {
		p.variants.byUnits = map[string]*Program{}
	}
	variant := p.compileWith(named)
	p.variants.byUnits[string(key)] = variant
	return variant
}

// namedUnit returns the unit that a device has named for an input, if that converts and its type states none.
func (p *Program) namedUnit(channel string, named reading.ChannelUnits) string {
	own := named[channel].Unit
	if m := p.meanings.Of(channel); !unit.IsKnown(own) || m != nil && (m.Unit != "" || m.Formula != nil) {
		return ""
	}
	return own
}

func (p *Program) compileWith(named reading.ChannelUnits) *Program {
	meanings := maps.Clone(p.meanings)
	for _, channel := range p.Channels {
		own := p.namedUnit(channel, named)
		if own == "" {
			continue
		}
		var m reading.Meaning
		if stated := p.meanings.Of(channel); stated != nil {
			m = *stated
		}
		m.Unit = own
		meanings[channel] = &m
	}
	variant, err := Compile(meanings)
	if len(p.formulas) == 1 {
		variant, err = CompileOne(meanings, p.Channels[0])
	}
	if err != nil {
		return p // units never decide whether a formula compiles
	}
	return variant
}
