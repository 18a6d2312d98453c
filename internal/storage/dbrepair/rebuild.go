package dbrepair

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"github.com/keepmq/keepmq/internal/storage/corruption"
)

const tableFormat = sstable.TableFormatPebblev5

// dataBlockMark is the version and the number of columns of a data block, which
// follow its first four bytes.
var dataBlockMark = []byte{1, 7, 0}

// A rebuilder copies the readable blocks of a table into a new one.
type rebuilder struct {
	w       sstable.RawWriter
	schema  *colblk.KeySchema
	last    []byte // the last key copied
	skipped bool   // a block after it was unreadable
	copied  bool
	lost    []Span
}

// rebuild returns a new table with what is readable in b, or nil if nothing is,
// and the parts of keys that are lost.
func rebuild(b *blocks, keys Span) ([]byte, []Span, error) {
	o := tableOptions().MakeWriterOptions(0, tableFormat)
	o.Compression = sstable.NoCompression
	var out objstorage.MemObj
	x := &rebuilder{w: sstable.NewRawWriter(&out, o), schema: o.KeySchema, last: keys.First}
	r, layout, err := b.open()
	deletions := false
	if err == nil {
		defer r.Close()
		err = x.copyIndexed(b, layout)
		deletions = x.copyDeletions(r) == nil
	} else {
		err = x.copyUnindexed(b.fix)
	}
	if !deletions { // they could have covered any key
		x.lost = []Span{keys}
	} else if x.skipped {
		x.lost = append(x.lost, Span{x.last, keys.Last})
	}
	if err = errors.Join(err, x.w.Close()); err != nil || !x.copied {
		return nil, x.lost, err
	}
	return out.Data(), x.lost, nil
}

func (x *rebuilder) copyIndexed(b *blocks, layout *sstable.Layout) error {
	for _, h := range layout.Data {
		data := make([]byte, h.Length+blockTrailer)
		if b.ReadAt(context.Background(), data, int64(h.Offset)) != nil {
			x.skipped = true
		} else if err := x.copyBlock(data[:h.Length]); err != nil {
			return err
		}
	}
	return nil
}

// copyUnindexed copies the data blocks at the start of a table that has lost its
// index. A block ends where the next four bytes are the checksum of it.
func (x *rebuilder) copyUnindexed(file []byte) error {
	for len(file) > 8 && bytes.HasPrefix(file[4:], dataBlockMark) {
		end, sum := 0, uint32(0)
		for end == 0 || mask(sum) != le.Uint32(file[end:]) {
			n := bytes.IndexByte(file[end:len(file)-4], 0) + 1 // compression type 0: none
			if n == 0 {
				return nil
			}
			end, sum = end+n, corruption.Extend(sum, file[end:end+n])
		}
		if err := x.copyBlock(bytes.Clone(file[:end-1])); err != nil { // the clone is aligned
			return err
		}
		file = file[end+4:]
	}
	return nil
}

// copyBlock copies the newest version of each key. Older ones only served
// snapshots, which ended with the process.
func (x *rebuilder) copyBlock(data []byte) error {
	var d colblk.DataBlockDecoder
	d.Init(x.schema, data)
	var it colblk.DataBlockIter
	it.InitOnce(x.schema, pebble.DefaultComparer, nil)
	if err := it.Init(&d, block.IterTransforms{HideObsoletePoints: true}); err != nil {
		return err
	}
	for kv := it.First(); kv != nil; kv = it.Next() {
		key := bytes.Clone(kv.K.UserKey)
		if x.skipped {
			x.lost = append(x.lost, Span{x.last, key})
		}
		if err := x.w.Add(kv.K, kv.InPlaceValue(), false); err != nil {
			return err
		}
		x.last, x.skipped, x.copied = key, false, true
	}
	return it.Close()
}

func (x *rebuilder) copyDeletions(r *sstable.Reader) error {
	it, err := r.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || it == nil {
		return err
	}
	defer it.Close()
	s, err := it.First()
	for ; s != nil; s, err = it.Next() {
		if err := x.w.EncodeSpan(*s); err != nil {
			return err
		}
		x.copied = true
	}
	return err
}
