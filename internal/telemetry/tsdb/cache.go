package tsdb

import "strings"

// defaultCache is how many bytes the cached sources and heads of all organisations may take, without
// their unflushed readings. It is enough for a million sources with five channels each.
const defaultCache = 384 << 20

// What the parts of the cache take in memory, roughly.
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

// prefetchWindow is how many readings prefetch takes. It pays from about prefetchFrom channels.
const (
	prefetchWindow = 160
	prefetchFrom   = 200_000
)

// prefetch touches the memory that some readings will probably need. In a large fleet each step from a name
// to a log misses the processor's cache. One reading's steps wait for each other, but in these short
// loops those of different readings overlap. The result only keeps the compiler from removing them.
func (o *org) prefetch(readings []Reading) (sum int64) {
	sources := make([][]ref, 0, prefetchWindow)
	for i := range readings {
		if i == 0 || readings[i].Source != readings[i-1].Source {
			sources = append(sources, o.sources[readings[i].Source])
		}
	}
	ids := make([]int64, 0, 2*prefetchWindow)
	for _, refs := range sources {
		if len(ids)+len(refs) > cap(ids) {
			return 0 // the events have few of their sources' channels
		}
		for _, r := range refs {
			ids = append(ids, r.id)
		}
	}
	var heads [2 * prefetchWindow]*head
	for i, id := range ids {
		heads[i] = o.heads[pageOf(id)]
	}
	for i, id := range ids {
		if h := heads[i]; h != nil && len(h.log) > 0 {
			sum += int64(h.tail(id)) + int64(h.log[len(h.log)-1])
		}
	}
	return sum
}
