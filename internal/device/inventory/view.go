package inventory

import (
	"slices"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// maxViews is how many different queries an organisation remembers, at about 130 kB for a million devices.
const maxViews = 64

// A view caches the result of one filter and order for each block. Pages that refresh themselves, and the next
// page of a list, then scan only the blocks that have changed.
type view struct {
	key             viewKey
	within, alarmed devices.Matcher // as they were last time
	blocks          []blockResult
}

type viewKey struct {
	filter   Filter // without Disabled, which is a pointer
	disabled string
	order    string
	caller   auth.Principal
}

type blockResult struct {
	version uint64 // of the block; 0: it must be scanned
	tally
	first, last int16 // the matching devices that are first and last in the order; -1: none matches
}

// views is ordered by use, with the most recently used view last.
type views []*view

// of returns the view for a page.
func (all *views) of(p *page) *view {
	key := viewKey{filter: p.selection.Filter, order: p.list, caller: p.selection.caller}
	if key.filter.Disabled != nil {
		key.disabled = strconv.FormatBool(*key.filter.Disabled)
		key.filter.Disabled = nil
	}
	v := &view{key: key}
	if p.channel != "" {
		return v // readings change without notice
	}
	if condition := p.selection.condition; condition != nil && condition.UsesLastSeen {
		return v // its result changes with time alone
	}
	if i := slices.IndexFunc(*all, func(known *view) bool { return known.key == key }); i >= 0 {
		v = (*all)[i]
		*all = slices.Delete(*all, i, i+1)
	} else if len(*all) == maxViews {
		*all = slices.Delete(*all, 0, 1)
	}
	*all = append(*all, v)
	return v
}

// update scans the blocks that have changed, and returns the counts of all.
func (v *view) update(p *page) Counts {
	x, s := p.index, p.selection
	if len(v.blocks) != len(x.blocks) {
		v.blocks = make([]blockResult, len(x.blocks))
	}
	v.forgetMoved(x, v.within, s.within)
	v.forgetMoved(x, v.alarmed, s.alarmed)
	v.within, v.alarmed = s.within, s.alarmed
	var counts Counts
	for i, b := range x.blocks {
		if v.blocks[i].version != b.version {
			v.blocks[i] = p.scanBlock(i)
		}
		counts.add(v.blocks[i].tally)
	}
	return counts
}

// forgetMoved forgets the blocks of the devices that have entered or left the sets of a Matcher.
func (v *view) forgetMoved(x *index, before, now devices.Matcher) {
	if !slices.EqualFunc(before.Within, now.Within, func(a, b nameset.Union) bool { return len(a) == len(b) }) {
		clear(v.blocks)
		return
	}
	old := slices.Concat(before.Within...)
	for i, set := range slices.Concat(now.Within...) {
		for _, name := range set.Diff(old[i]) {
			p, found := x.find(records.SplitName(name))
			if found {
				v.blocks[p.block].version = 0
			}
		}
	}
}
