package topic

// packFrom is how many updates make packing a tree worthwhile.
const packFrom = 10_000

// Pack copies a tree that has changed a lot into a few large blocks. Updates leave its
// nodes scattered among their own garbage, and Go cannot return a page that holds even one.
//
// It blocks nobody, and gives up if the tree changes meanwhile. The blocks keep removed
// values alive until the next Pack.
func (t *Tree[V]) Pack() {
	old := t.root.Load()
	if old == nil || old.generation-t.packed.Load() < uint64(max(packFrom, t.Len()/8)) {
		return
	}
	next := *old
	var p packer[V]
	next.kids = p.kids(old.kids)
	for len(p.todo) > 0 { // a tree may be too deep for recursion
		n := p.todo[len(p.todo)-1]
		p.todo = p.todo[:len(p.todo)-1]
		n.kids = p.kids(n.kids)
	}
	if t.root.CompareAndSwap(old, &next) {
		t.packed.Store(old.generation)
	}
}

// A block hands out parts of large allocations.
type block[T any] []T

func (b *block[T]) copy(from ...T) []T {
	if len(from) == 0 {
		return nil
	}
	if len(*b) < len(from) {
		*b = make([]T, max(4096, len(from)))
	}
	to := (*b)[:len(from):len(from)]
	*b = (*b)[copy(to, from):]
	return to
}

type packer[V any] struct {
	nodes     block[node[V]]
	sets      block[kids[V]]
	pieces    block[hamt[V]]
	nodeRefs  block[*node[V]]
	pieceRefs block[*hamt[V]]
	todo      []*node[V] // copies that still point to their old children
}

func (p *packer[V]) node(n *node[V]) *node[V] {
	if n == nil {
		return nil
	}
	if n = &p.nodes.copy(*n)[0]; n.kids != nil {
		p.todo = append(p.todo, n)
	}
	return n
}

func (p *packer[V]) list(all []*node[V]) []*node[V] {
	all = p.nodeRefs.copy(all...)
	for i, n := range all {
		all[i] = p.node(n)
	}
	return all
}

func (p *packer[V]) kids(k *kids[V]) *kids[V] {
	if k == nil {
		return nil
	}
	k = &p.sets.copy(*k)[0]
	k.plus, k.hash, k.few, k.many = p.node(k.plus), p.node(k.hash), p.list(k.few), p.hamt(k.many)
	return k
}

func (p *packer[V]) hamt(h *hamt[V]) *hamt[V] {
	if h == nil {
		return nil
	}
	h = &p.pieces.copy(*h)[0]
	h.leaf, h.sub = p.list(h.leaf), p.pieceRefs.copy(h.sub...)
	for i, s := range h.sub {
		h.sub[i] = p.hamt(s)
	}
	return h
}
