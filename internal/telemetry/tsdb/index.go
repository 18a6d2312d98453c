package tsdb

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The index finds channels without holding them in memory. It has a record for each source, each channel
// name and each page, and a summary. All of it is derived from the other records, and changes in the same
// commits as they do. Exports leave it out, and reindex builds it where it is missing or out of date.

// A summary is the index's record for a whole organisation.
type summary struct {
	secret   [32]byte // keys the hashes of names
	lastID   int64    // of channels and journal records
	channels int64
	bytes    int64 // the sizes of all channels, and the cost of the readings that are in no block
}

func (s *summary) record() []byte {
	b := appendText(nil, s.secret[:])
	for _, n := range [...]int64{s.lastID, s.channels, s.bytes} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func (d *decoder) summary() (s summary) {
	copy(s.secret[:], d.take(d.number()))
	s.lastID = d.signed()
	s.channels = d.signed()
	s.bytes = d.signed()
	return s
}

// nextID follows the clock, so that the number of a deleted or lost channel is not reused.
func (e *edit) nextID() int64 {
	e.lastID = e.o.s.options.Partition.ownNumber(max(e.lastID+1, time.Now().Unix()<<24))
	return e.lastID
}

// nextPage reserves the numbers of a new page.
func (e *edit) nextPage() int64 {
	number := e.o.s.options.Partition.ownNumber(pageOf(e.nextID() + pageSize - 1))
	e.lastID = number + pageSize - 1
	return number
}

// isIndexKey reports whether a key belongs to the index.
func isIndexKey(id auth.OrgID, k []byte) bool {
	kind := kindOfKey(k)
	return kind >= keyPage && kind <= keyNamePage || kind == keySummary || kind == keyJournal && bytes.Equal(k, markerKey(id))
}

const hashSize = 16

// hashedKey returns the key for a name. Keys are not sealed, so it has a keyed hash in place of
// the name. The caller holds mu.
func (o *org) hashedKey(kind byte, name string) []byte {
	input := append(make([]byte, 0, 128), o.secret[:]...)
	input = append(input, kind)
	sum := sha256.Sum256(append(input, name...))
	return append(key(o.id, kind), sum[:hashSize]...)
}

// namePageKey returns the key which says that a page has channels of a name.
func (o *org) namePageKey(name string, number int64) []byte {
	return binary.BigEndian.AppendUint64(o.hashedKey(keyNamePage, name), uint64(number))
}

// A ref is one channel of a source.
type ref struct {
	name unique.Handle[string]
	id   int64
}

func findRef(refs []ref, name string) (int, bool) {
	return slices.BinarySearchFunc(refs, name, func(r ref, name string) int { return strings.Compare(r.name.Value(), name) })
}

func sourceRecord(source string, refs []ref) []byte {
	b := appendText(make([]byte, 0, 96), source)
	var last int64
	for _, r := range refs {
		b = appendText(b, r.name.Value())
		b = binary.AppendVarint(b, r.id-last)
		last = r.id
	}
	return b
}

// source returns the channels of a source, sorted by name. The caller holds mu.
func (o *org) source(source string) ([]ref, error) {
	if refs, ok := o.sources[source]; ok {
		return refs, nil
	}
	k := o.hashedKey(keySource, source)
	bucket := bucketOf(k)
	if o.buckets[bucket] {
		return nil, nil
	}
	if o.isLarge() && o.s.cached.Load() < o.s.cacheSize/8*7 {
		err := o.readBucket(bucket)
		return o.sources[source], err
	}
	record, err := o.get(k)
	if record == nil {
		return nil, err
	}
	d := decoder{b: record}
	o.readSource(&d)
	return o.sources[source], d.err
}

// readSource caches the record of a source, unless the cache has the source. It leaves an error in d.
func (o *org) readSource(d *decoder) {
	source := d.text()
	if o.sources[source] != nil {
		return
	}
	refs := make([]ref, 0, 32)
	var id int64
	for len(d.b) > 0 {
		name := unique.Make(d.text())
		id += d.signed()
		refs = append(refs, ref{name, id})
	}
	if d.err == nil {
		o.cacheSource(source, slices.Clone(refs))
	}
}

// bucketOf returns a source's bucket: the sources whose hashes begin with the same 15 bits, about 30 of a million. Reading a bucket
// costs little more than reading one source, and while the cache has the whole bucket, a new source needs no read at all.
func bucketOf(sourceKey []byte) uint16 {
	return binary.BigEndian.Uint16(sourceKey[len(sourceKey)-hashSize:]) &^ 1
}

func (o *org) readBucket(bucket uint16) error {
	it, err := o.s.db.NewIter(nil)
	if err != nil {
		return err
	}
	from := binary.BigEndian.AppendUint16(key(o.id, keySource), bucket)
	to := binary.BigEndian.AppendUint16(key(o.id, keySource), bucket+1)
	to = append(to, bytes.Repeat([]byte{0xff}, hashSize)...)
	err = o.each(it, from, to, func(_ []byte, d *decoder) error {
		o.readSource(d)
		return nil
	})
	o.buckets[bucket] = err == nil
	return errors.Join(err, it.Close())
}

// A ChannelName is a name that channels have.
type ChannelName struct {
	Channel string
	Sources int64 // how many have such a channel
}

// A nameRecord is the index's record for a channel name.
type nameRecord struct {
	ChannelName
	nextID int64 // for its next channel, unless that would begin a page
}

func (n *nameRecord) record() []byte {
	b := appendText(nil, n.Channel)
	b = binary.AppendVarint(b, n.Sources)
	return binary.AppendVarint(b, n.nextID)
}

func (d *decoder) nameRecord() nameRecord {
	return nameRecord{ChannelName{d.text(), d.signed()}, d.signed()}
}
