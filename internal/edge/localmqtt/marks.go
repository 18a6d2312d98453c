package localmqtt

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"
)

// MaxMarks is how many marks are remembered. It is above what the largest configuration needs.
const MaxMarks = 100_000

// A Mark is one fact that a session must remember across restarts, such as the newest time that a
// channel has had. It replaces the last mark with its key. Marks are stored together with the
// readings that they are about: see [Commit].
type Mark struct {
	Key    uint64
	Time   int64 // in nanoseconds since 1970
	Digest uint64
}

// Marks holds the latest mark of each key. When it is full, it forgets those that have not changed
// for the longest time. The zero value is empty.
type Marks struct {
	mu      sync.Mutex // guards the fields below
	byKey   map[uint64]numberedMark
	changes uint64
}

type numberedMark struct {
	Mark
	change uint64
}

// Set stores a mark, and reports whether it differs from the one that was there.
func (m *Marks) Set(mark Mark) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old, known := m.byKey[mark.Key]
	if known && old.Mark == mark {
		return false
	}
	if m.byKey == nil {
		m.byKey = map[uint64]numberedMark{}
	}
	if !known && len(m.byKey) >= MaxMarks {
		for _, stale := range m.sortedLocked()[:MaxMarks/10] {
			delete(m.byKey, stale.Key)
		}
	}
	m.changes++
	m.byKey[mark.Key] = numberedMark{mark, m.changes}
	return true
}

func (m *Marks) get(key uint64) (Mark, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found, known := m.byKey[key]
	return found.Mark, known
}

// All returns the marks in the order in which they last changed.
func (m *Marks) All() (all []Mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, numbered := range m.sortedLocked() {
		all = append(all, numbered.Mark)
	}
	return all
}

func (m *Marks) sortedLocked() []numberedMark {
	return slices.SortedFunc(maps.Values(m.byKey), func(a, b numberedMark) int { return cmp.Compare(a.change, b.change) })
}

// hashOf returns a mark's key or digest for some texts and numbers. Its results are stored.
func hashOf(parts ...any) uint64 {
	h := fnv.New64a()
	for _, part := range parts {
		fmt.Fprint(h, part, "\x00")
	}
	return h.Sum64()
}
