package tsdb

import (
	"errors"
	"slices"
	"unique"

	"github.com/cockroachdb/pebble/v2"
)

// An edit builds one commit while the organisation is locked, and keeps the index consistent with it.
// It sees only data that was stored before it began.
type edit struct {
	summary
	o      *org
	batch  *pebble.Batch
	blocks *blocks

	// Changed records, which are written at the end. The cache has the channels of the sources.
	pages   map[int64]*page
	names   map[string]*nameRecord
	sources map[string]bool

	eager     bool     // memory has changed ahead of the commit, and must be read again if that fails
	committed []func() // bring memory up to date

	// Space that is reused.
	entries []entry
	hours   []Point
	encoded []byte
}

// edit commits the changes that fn makes, unless fn fails. The caller holds mu.
func (o *org) edit(sync *pebble.WriteOptions, fn func(*edit) error) error {
	it, err := o.s.db.NewIter(nil)
	if err != nil {
		return err
	}
	e := &edit{summary: o.summary, o: o, batch: o.s.db.NewBatch(), blocks: newBlocks(o, it, 0),
		pages: map[int64]*page{}, names: map[string]*nameRecord{}, sources: map[string]bool{}}
	e.blocks.growth = newGrowth()
	err = errors.Join(fn(e), it.Close())
	if err != nil {
		o.loaded = o.loaded && !e.eager
		return err
	}
	e.writeIndex()
	if err := o.s.commitGrowth(e.batch, sync, e.blocks.growth); err != nil {
		o.loaded = false // a cluster may have committed it all the same
		return err
	}
	o.summary = e.summary
	o.channelCount.Store(e.channels)
	for _, fn := range e.committed {
		fn()
	}
	return nil
}

func (e *edit) set(k, value []byte) { e.o.set(e.batch, k, value) }

func (e *edit) delete(k []byte) {
	_ = e.batch.Delete(k, nil) // fails only on a closed batch
}

func (e *edit) deleteRange(from, to []byte) {
	_ = e.batch.DeleteRange(from, to, nil) // fails only on a closed batch
}

func (e *edit) writeIndex() {
	o := e.o
	for _, p := range e.pages {
		e.writePage(p)
	}
	for name, n := range e.names {
		if n.Sources == 0 {
			e.delete(o.hashedKey(keyName, name))
		} else {
			e.set(o.hashedKey(keyName, name), n.record())
		}
	}
	for source := range e.sources {
		if refs := o.sources[source]; len(refs) == 0 {
			e.delete(o.hashedKey(keySource, source))
		} else {
			e.set(o.hashedKey(keySource, source), sourceRecord(source, refs))
			o.cacheSource(source, slices.Clone(refs)) // without spare capacity
		}
	}
	if o.loaded && e.summary != o.summary { // reindex writes it last
		e.writeSummary()
	}
}

func (e *edit) writeSummary() {
	e.set(key(e.o.id, keySummary), e.record())
	if !e.o.marked {
		e.set(markerKey(e.o.id), markerRecord())
		e.o.marked = true
	}
}

func (e *edit) writePage(p *page) {
	k := key(e.o.id, keyPage, p.number)
	if len(p.channels) == 0 {
		e.delete(k)
		return
	}
	e.encoded = p.appendTo(e.encoded[:0])
	e.set(k, e.encoded)
}

func (e *edit) writeChannel(c *channel) { e.set(key(e.o.id, keyChannel, c.id), c.record(c.state)) }

// page returns a page to be changed.
func (e *edit) page(number int64) (*page, error) {
	if p := e.pages[number]; p != nil {
		return p, nil
	}
	p := &page{}
	e.pages[number] = p
	return p, e.o.readPage(p, number, wholePage)
}

// name returns the record of a channel name, to be changed.
func (e *edit) name(name string) (*nameRecord, error) {
	if n := e.names[name]; n != nil {
		return n, nil
	}
	n := nameRecord{ChannelName: ChannelName{Channel: name}}
	var d decoder
	d.b, d.err = e.o.get(e.o.hashedKey(keyName, name))
	if d.b != nil {
		n = d.nameRecord()
	}
	e.names[name] = &n
	return &n, d.err
}

// create adds a channel to a source that has refs, and returns its number.
func (e *edit) create(name Name, refs []ref) (int64, error) {
	n, err := e.name(name.Channel)
	if err != nil {
		return 0, err
	}
	if slotOf(n.nextID) == 0 {
		n.nextID = e.nextPage()
	}
	c := channel{id: n.nextID, Name: name}
	n.nextID++
	h, err := e.o.head(pageOf(c.id))
	if err != nil {
		return 0, err
	}
	for len(h.slots) <= slotOf(c.id) {
		h.slots = append(h.slots, slot{})
		e.o.accountCache(slotMemory)
	}
	e.writeChannel(&c)
	return c.id, e.index(&c, refs)
}

// index adds a channel to the index, as the last of its page. Its source has refs so far.
func (e *edit) index(c *channel, refs []ref) error {
	n, err := e.name(c.Channel)
	if err != nil {
		return err
	}
	p, err := e.page(pageOf(c.id))
	if err != nil {
		return err
	}
	if len(p.channels) == 0 || p.channels[0].Channel != c.Channel {
		e.set(e.o.namePageKey(c.Channel, p.number), nil)
	}
	p.channels = append(p.channels, *c)
	n.Sources++
	e.channels++
	e.bytes += c.size()
	i, _ := findRef(refs, c.Channel)
	e.setSource(c.Source, slices.Insert(refs, i, ref{unique.Make(c.Channel), c.id}))
	return nil
}

func (e *edit) setSource(source string, refs []ref) {
	e.eager = true
	e.sources[source] = true
	e.o.cacheSource(source, refs)
}
