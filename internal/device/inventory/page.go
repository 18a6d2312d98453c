package inventory

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/natural"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// The sort orders of devices. Ties are broken by name.
const (
	ByName     = "name"
	ByType     = "type"
	ByState    = "state" // refused, offline, disabled, online
	ByLastSeen = "last_seen"
	ByFirmware = "firmware"
	ByAlarms   = "alarms"
	// ByChannel and the name of a channel sort by its latest reading.
	ByChannel = "channel:"
)

// Orders lists what devices can be sorted by.
var Orders = []string{ByName, ByType, ByState, ByLastSeen, ByFirmware, ByAlarms}

// A key is the place of a device in an order. An order uses number, text, or neither.
type key struct {
	rank     int // only of a reading
	number   float64
	text     string
	position position
}

// A page picks the first devices of a selection that follow a cursor. The cursor has the
// key of the last device rather than an offset, so deleting devices makes it skip none.
type page struct {
	selection  *selection
	list       string // names the order in cursors
	by         string
	channel    string // with ByChannel
	descending bool
	size       int

	after     *key // nil on the first page
	afterName records.DeviceName

	values *values // of the channel
	index  *index
}

var errCursor = errs.E(errs.Invalid, "after is not a position in this list; start again without it")

func newPage(sel *selection, order string, requested iam.Page) (*page, error) {
	order = cmp.Or(order, ByName)
	p := &page{selection: sel, list: "device by " + order}
	p.by, p.descending = strings.CutPrefix(order, "-")
	if channel, ok := strings.CutPrefix(p.by, ByChannel); ok && channel != "" {
		p.by, p.channel = ByChannel, channel
	} else if !slices.Contains(Orders, p.by) {
		return nil, errs.E(errs.Invalid, "sort must be one of %s or channel:NAME, with a leading - to reverse it, is %.40q",
			strings.Join(Orders, ", "), order)
	}
	var err error
	p.size, err = requested.Size()
	if err != nil || requested.After == "" {
		return p, err
	}
	cursor, err := requested.Position(p.list, 4)
	if err != nil {
		return nil, err
	}
	p.after = &key{text: cursor[1]}
	p.afterName = records.DeviceName{Type: cursor[2], ID: cursor[3]}
	if rank := slices.Index(rankNames, cursor[0]); rank > rankNumber {
		p.after.rank = rank
		return p, nil
	}
	p.after.number, err = strconv.ParseFloat(cursor[0], 64)
	if err != nil {
		return nil, errCursor
	}
	return p, nil
}

// rankNames take the place of the number in a cursor.
var rankNames = []string{rankText: "text", rankMissing: "missing"}

func (p *page) cursor(last key) string {
	name := p.index.at(last.position).name()
	number := cmp.Or(rankNames[last.rank], strconv.FormatFloat(last.number, 'g', -1, 64))
	return iam.Cursor(p.list, number, last.text, name.Type, name.ID)
}

func (p *page) keyAt(at position) key {
	k := key{position: at}
	switch p.by {
	case ByType:
		k.text = p.index.at(at).typ.Value()
	case ByFirmware:
		k.text = p.index.at(at).firmware.Value()
	case ByState:
		l := p.index.link(p.index.at(at))
		k.number = float64(l.state())
	case ByLastSeen:
		l := p.index.link(p.index.at(at))
		k.number = float64(l.lastSeen())
	case ByAlarms:
		k.number = float64(p.selection.alarmsOf(p.index.at(at)))
	case ByChannel:
		p.values.fill(&k, p.index.at(at))
	}
	return k
}

func (p *page) compare(a, b key) int {
	if a.rank != b.rank {
		return a.rank - b.rank
	}
	order := cmp.Compare(a.number, b.number)
	if order == 0 && a.text != b.text {
		order = natural.Compare(a.text, b.text)
	}
	if order == 0 {
		order = a.position.compare(b.position)
		if p.by != ByName {
			return order // among equals, names ascend in either direction
		}
	}
	if p.descending {
		return -order
	}
	return order
}

// scanBlock scans one block for a view.
func (p *page) scanBlock(block int) blockResult {
	none := key{position: position{device: -1}}
	first, last := none, none
	counted := p.selection.scan(p.index, block, func(at position) {
		k := p.keyAt(at)
		switch {
		case first.position.device < 0:
			first, last = k, k
		case p.compare(k, last) > 0:
			last = k
		case p.compare(k, first) < 0:
			first = k
		}
	})
	return blockResult{
		version: p.index.blocks[block].version, tally: counted,
		first: int16(first.position.device), last: int16(last.position.device), //nolint:gosec // below twice the blockSize
	}
}

// A choice holds the devices that were picked for a page.
type choice struct {
	names  []records.DeviceName
	values map[records.DeviceName]*Value // of the channel that it is sorted by
	next   string                        // the cursor of the next page
	counts Counts
}

// of picks the page's devices.
func (p *page) of(x *index, v *view) choice {
	p.index = x
	c := choice{counts: v.update(p), values: map[records.DeviceName]*Value{}}
	p.placeCursor()
	keys := p.first(v, p.size+1)
	if len(keys) > p.size {
		keys = keys[:p.size]
		c.next = p.cursor(keys[p.size-1])
	}
	for _, k := range keys {
		name := x.at(k.position).name()
		c.names = append(c.names, name)
		if p.by == ByChannel {
			c.values[name] = p.values.of(name.String())
		}
	}
	return c
}

// placeCursor finds the position of the cursor's device. If that has been deleted, the
// neighbour that came before it takes its place.
func (p *page) placeCursor() {
	if p.after == nil {
		return
	}
	at, found := p.index.find(p.afterName)
	namesDescend := p.by == ByName && p.descending
	if !found && !namesDescend {
		at.device--
	}
	p.after.position = at
}

func (p *page) follows(k key) bool { return p.after == nil || p.compare(k, *p.after) > 0 }

// first returns the first n keys after the cursor. It scans the blocks in the order of their first keys,
// and stops at a block that begins after the nth key found so far.
func (p *page) first(v *view, n int) []key {
	var starts []key
	for i, b := range v.blocks {
		if b.first >= 0 && (p.after == nil || p.follows(p.keyAt(position{i, int(b.last)}))) {
			starts = append(starts, p.keyAt(position{i, int(b.first)}))
		}
		if p.by == ByName && !p.descending && len(starts) == n {
			break // each has a device for the page
		}
	}
	slices.SortFunc(starts, p.compare)
	var keys []key
	for _, start := range starts {
		full := len(keys) == n
		if full && p.compare(start, keys[n-1]) > 0 {
			break
		}
		p.selection.scan(p.index, start.position.block, func(at position) {
			if k := p.keyAt(at); p.follows(k) && (!full || p.compare(k, keys[n-1]) < 0) {
				keys = append(keys, k)
			}
		})
		slices.SortFunc(keys, p.compare)
		keys = keys[:min(n, len(keys))]
	}
	return keys
}
