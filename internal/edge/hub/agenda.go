package hub

import (
	"cmp"
	"container/heap"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// An agenda is a priority queue that has each device at most once. The lowest key comes first, and among
// equal keys the first name. The zero value is empty.
type agenda struct{ heap agendaHeap }

func (a *agenda) size() int { return len(a.heap.entries) }

// add does nothing for a device that is there already.
func (a *agenda) add(name records.DeviceName, key int64) {
	if _, ok := a.heap.index[name]; ok {
		return
	}
	if a.heap.index == nil {
		a.heap.index = map[records.DeviceName]int{}
	}
	heap.Push(&a.heap, agendaEntry{name, key})
}

func (a *agenda) remove(name records.DeviceName) {
	if i, ok := a.heap.index[name]; ok {
		heap.Remove(&a.heap, i)
	}
	if a.size() == 0 {
		a.heap = agendaHeap{} // maps do not shrink
	}
}

// hasUpTo reports whether some device has a key of at most limit.
func (a *agenda) hasUpTo(limit int64) bool { return a.size() > 0 && a.heap.entries[0].key <= limit }

// take removes and returns the first n devices, or all if there are fewer.
func (a *agenda) take(n int) (names []records.DeviceName) {
	for len(names) < n && a.size() > 0 {
		name := a.heap.entries[0].name
		a.remove(name)
		names = append(names, name)
	}
	return names
}

// zeroKeys gives every device the key 0.
func (a *agenda) zeroKeys() {
	for i := range a.heap.entries {
		a.heap.entries[i].key = 0
	}
	heap.Init(&a.heap)
}

func compareNames(a, b records.DeviceName) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID))
}

type agendaEntry struct {
	name records.DeviceName
	key  int64
}

// An agendaHeap is a binary heap that knows where each device is.
type agendaHeap struct {
	entries []agendaEntry
	index   map[records.DeviceName]int
}

// Len implements heap.Interface.
func (h *agendaHeap) Len() int { return len(h.entries) }

// Less implements heap.Interface.
func (h *agendaHeap) Less(i, j int) bool {
	a, b := h.entries[i], h.entries[j]
	return a.key < b.key || a.key == b.key && compareNames(a.name, b.name) < 0
}

// Swap implements heap.Interface.
func (h *agendaHeap) Swap(i, j int) {
	h.entries[i], h.entries[j] = h.entries[j], h.entries[i]
	h.index[h.entries[i].name] = i
	h.index[h.entries[j].name] = j
}

// Push implements heap.Interface.
func (h *agendaHeap) Push(x any) {
	e, _ := x.(agendaEntry)
	h.index[e.name] = len(h.entries)
	h.entries = append(h.entries, e)
}

// Pop implements heap.Interface.
func (h *agendaHeap) Pop() any {
	last := h.entries[len(h.entries)-1]
	h.entries = h.entries[:len(h.entries)-1]
	delete(h.index, last.name)
	return last
}
