package ca

import "sync"

// factsMost is how many facts of a kind are remembered, at some 50 bytes each.
const factsMost = 100_000

// facts remembers what was found out, and costs more to find out again than all else
// that a connection does. Each fact holds for one generation.
type facts[K comparable] struct {
	mu    sync.RWMutex // guards known
	known map[K]uint64 // the generation of each
}

func (f *facts[K]) has(k K, generation uint64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	of, ok := f.known[k]
	return ok && of == generation
}

// add remembers a fact that was found out after generation was read.
func (f *facts[K]) add(k K, generation uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = map[K]uint64{}
	}
	for victim := range f.known {
		if len(f.known) < factsMost {
			break
		}
		delete(f.known, victim)
	}
	f.known[k] = generation
}
