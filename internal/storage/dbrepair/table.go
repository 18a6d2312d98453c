package dbrepair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/keepmq/keepmq/internal/storage/corruption"
)

// A table is a series of blocks, each followed by a compression type and a
// checksum, and then a footer without a checksum.
const (
	blockTrailer = 5
	footerSize   = 53
)

var errBlock = errors.New("a block fails its checksum")

func tableName(number uint64) string { return fmt.Sprintf("%06d.sst", number) }

func (p *Plan) inspectTables(m *manifest) error {
	files := map[uint64][]table{}
	for _, t := range m.tables {
		files[t.file] = append(files[t.file], t)
	}
	for _, number := range slices.Sorted(maps.Keys(files)) {
		name, tables := tableName(number), files[number]
		size, virtual := m.backings[number]
		if !virtual {
			size = tables[0].size
		}
		if ok, err := p.tableIntact(name, size); err != nil {
			return err
		} else if ok {
			continue
		}
		// The step rescues it again, so that only one table is in memory at a time.
		_, lost, err := p.rescueTable(tables, size)
		if err != nil {
			return err
		}
		f := Finding{File: name, Problem: "the table had damaged bits, which were corrected"}
		if len(lost) > 0 {
			f = Finding{File: name, Problem: "part or all of the table is unreadable or missing; its readable blocks were kept",
				Lost: true, To: timeOf((tables[0].created + 1) * 1e6), Keys: lost}
		}
		p.found(f)
		p.steps = append(p.steps, func() error { return p.replaceTable(m, tables, size) })
	}
	return nil
}

func (p *Plan) tableIntact(name string, size uint64) (bool, error) {
	f, err := p.fs.Open(p.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	return uint64(info.Size()) == size && (&blocks{file: f, size: info.Size()}).valid(), nil
}

// rescueTable returns a valid table with all that is readable of the file behind
// tables, and the key ranges that are not.
func (p *Plan) rescueTable(tables []table, size uint64) (rescued []byte, lost []Span, err error) {
	file, err := p.read(tableName(tables[0].file))
	if err != nil {
		return nil, nil, err
	}
	file = file[:min(uint64(len(file)), size)]
	b := &blocks{file: bytes.NewReader(file), size: int64(len(file)), fix: file}
	if uint64(len(file)) == size && (b.valid() || b.fixFooter()) {
		return file, nil, nil
	}
	keys := tables[0].keys()
	for _, t := range tables[1:] {
		keys.First = slices.MinFunc([][]byte{keys.First, t.keys().First}, bytes.Compare)
		keys.Last = slices.MaxFunc([][]byte{keys.Last, t.keys().Last}, bytes.Compare)
	}
	return rebuild(b, keys)
}

// replaceTable writes the rescued table under a new number. The manifest is the commit point.
func (p *Plan) replaceTable(m *manifest, tables []table, size uint64) error {
	rescued, _, err := p.rescueTable(tables, size)
	if err != nil {
		return err
	}
	number := m.nextFile
	for _, name := range p.names {
		for _, suffix := range []string{".sst", ".log"} {
			if n, ok := numberOf(name, suffix); ok {
				number = max(number, n+1)
			}
		}
	}
	if len(rescued) > 0 {
		if err := p.replace(tableName(number), rescued); err != nil {
			return err
		}
	}
	m.swap(tables, number, uint64(len(rescued)))
	return p.writeManifest(m)
}

// blocks is a table's file as Pebble's reader sees it. That reader fetches one
// block at a time, so each can be checked and corrected on the way.
type blocks struct {
	file io.ReaderAt
	size int64
	fix  []byte // the file in memory, to correct bits in; nil: only check
}

func (b *blocks) ReadAt(_ context.Context, p []byte, at int64) error {
	if n, err := b.file.ReadAt(p, at); n < len(p) {
		return err
	}
	if at+int64(len(p)) == b.size {
		return nil // the footer
	}
	if len(p) < blockTrailer {
		return errBlock
	}
	data, sum := p[:len(p)-4], p[len(p)-4:]
	if mask(corruption.Checksum(data)) == le.Uint32(sum) {
		return nil
	}
	if b.fix == nil || !fixBit(data, sum) {
		return errBlock
	}
	copy(b.fix[at:], p)
	return nil
}

func (b *blocks) Close() error { return nil }
func (b *blocks) Size() int64  { return b.size }

func (b *blocks) NewReadHandle(objstorage.ReadBeforeSize) objstorage.ReadHandle {
	h := objstorage.MakeNoopReadHandle(b)
	return &h
}

func tableOptions() *pebble.Options {
	o := &pebble.Options{}
	o.EnsureDefaults()
	return o
}

// open reads the table's footer, metadata and index.
func (b *blocks) open() (*sstable.Reader, *sstable.Layout, error) {
	r, err := sstable.NewReader(context.Background(), b, tableOptions().MakeReaderOptions())
	if err != nil {
		return nil, nil, err
	}
	if format, _ := r.TableFormat(); format != tableFormat {
		return nil, nil, errors.Join(errBlock, r.Close())
	}
	l, err := r.Layout()
	if err != nil {
		return nil, nil, errors.Join(err, r.Close())
	}
	return r, l, nil
}

// valid reports whether every block of the table is readable.
func (b *blocks) valid() bool {
	r, l, err := b.open()
	if err != nil {
		return false
	}
	defer r.Close()
	handles := append(l.ValueBlock, l.RangeDel)
	for _, h := range l.Data {
		handles = append(handles, h.Handle)
	}
	var buffer []byte
	for _, h := range handles {
		n := int(h.Length) + blockTrailer
		buffer = slices.Grow(buffer[:0], n)[:n]
		if h.Length > 0 && b.ReadAt(context.Background(), buffer, int64(h.Offset)) != nil {
			return false
		}
	}
	return true
}

// fixFooter looks for the one bit of the footer that makes the table valid.
func (b *blocks) fixFooter() bool {
	if r, _, err := b.open(); err == nil {
		_ = r.Close() // it only read
		return false
	}
	strict := &blocks{file: b.file, size: b.size}
	footer := b.fix[max(0, len(b.fix)-footerSize):]
	for bit := range len(footer) * 8 {
		footer[bit/8] ^= 1 << (bit % 8)
		if strict.valid() {
			return true
		}
		footer[bit/8] ^= 1 << (bit % 8)
	}
	return false
}
