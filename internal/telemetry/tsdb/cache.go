package tsdb

import "strings"

// defaultCache is how many bytes the cached sources and heads of all organisations may take, without
// their unflushed readings. It is enough for a million sources with five channels each.
const defaultCache = 384 << 20

// Approximate memory use of the parts of the cache.
const (
	sourceMemory = 100
	refMemory    = 16
	headMemory   = 120
	slotMemory   = 24
)

func (h *head) memory() int64 { return int64(headMemory + slotMemory*len(h.slots)) }

func memoryOfSource(source string, refs []ref) int64 {
	if len(refs) == 0 {
		return 0
	}
	return int64(sourceMemory + len(source) + refMemory*len(refs))
}

func (o *org) accountCache(bytes int64) {
	o.cached.Add(bytes)
	o.s.cached.Add(bytes)
}

// cacheSource replaces the cached channels of a source. The caller holds mu.
func (o *org) cacheSource(source string, refs []ref) {
	o.accountCache(memoryOfSource(source, refs) - memoryOfSource(source, o.sources[source]))
	if len(refs) == 0 {
		delete(o.sources, source)
		return
	}
	o.sources[strings.Clone(source)] = refs
}

// trimCache evicts entries while the store's cache is too large, but leaves a small organisation alone.
// It evicts at random: a fleet reports in turn, so the least recently used source is the next to be
// needed. Sources go first, because a head serves many. The caller holds mu, and has no open edit.
func (o *org) trimCache() {
	fits := func() bool { return o.s.cached.Load() <= o.s.cacheSize || o.cached.Load() <= o.s.cacheSize/1024 }
	for source := range o.sources {
		if fits() {
			return
		}
		clear(o.buckets)
		o.cacheSource(source, nil)
	}
	for number, h := range o.heads {
		if fits() {
			return
		}
		if !h.isDirty() {
			o.accountCache(-h.memory())
			delete(o.heads, number)
		}
	}
}
