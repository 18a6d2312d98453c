package remoteengine

import (
	"sync"
)

// A table is a map that is safe for concurrent use. The zero table is empty.
type table[K comparable, V any] struct{ m sync.Map }

func (t *table[K, V]) put(k K, v *V) { t.m.Store(k, v) }

// get returns the value of k, or nil.
func (t *table[K, V]) get(k K) *V {
	found, _ := t.m.Load(k)
	v, _ := found.(*V)
	return v
}

// take is get, and removes the value. Only one caller gets it.
func (t *table[K, V]) take(k K) *V {
	found, _ := t.m.LoadAndDelete(k)
	v, _ := found.(*V)
	return v
}

// ensure returns the value of k, adding a zero one if needed.
func (t *table[K, V]) ensure(k K) *V {
	if v := t.get(k); v != nil {
		return v
	}
	v, _ := t.m.LoadOrStore(k, new(V))
	return v.(*V)
}

// drain takes every value.
func (t *table[K, V]) drain(yield func(*V) bool) {
	for k := range t.m.Range {
		if v := t.take(k.(K)); v != nil && !yield(v) {
			return
		}
	}
}
