package dbrepair

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

const manifestPrefix = "MANIFEST-"

// The fields of a manifest record.
const (
	tagComparer       = 1
	tagFirstLog       = 2
	tagNextFile       = 3
	tagLastSequence   = 4
	tagDeletedTable   = 6
	tagPreviousLog    = 9
	tagTable          = 100
	tagTableWithExtra = 103
	tagBacking        = 105
	tagDeletedBacking = 106

	extraEnd     = 1
	extraCreated = 6
	extraBacking = 66
)

// A manifest says which files make up the store.
type manifest struct {
	name     string
	records  []record
	firstLog uint64 // older logs are flushed
	nextFile uint64
	tables   map[uint64]table
	backings map[uint64]uint64 // sizes of the files behind virtual tables
}

// A table is an entry of the manifest.
type table struct {
	level, number, size uint64
	file                uint64 // differs from number if the table is a slice of another file
	smallest, largest   []byte // keys, each with an 8-byte trailer
	firstSeq, lastSeq   uint64
	created             uint64 // Unix seconds
}

func (t table) keys() Span { return Span{t.smallest[:len(t.smallest)-8], t.largest[:len(t.largest)-8]} }

// inspectManifest returns the current manifest, or nil if there is nothing to inspect.
func (p *Plan) inspectManifest() (*manifest, error) {
	version, err := atomicfs.ReadMarker(p.fs, p.dir, "format-version")
	if err != nil {
		return nil, err
	}
	if n, _ := numberOf(version, ""); n > uint64(pebble.FormatWALSyncChunks) {
		return nil, fmt.Errorf("unknown format major version %d", n)
	}
	name, err := atomicfs.ReadMarker(p.fs, p.dir, "manifest")
	if err != nil {
		return nil, err
	}
	if name == "" {
		if slices.ContainsFunc(p.names, func(n string) bool { return n == markFile || strings.HasSuffix(n, ".sst") }) {
			return nil, fmt.Errorf("%w: the file marker.manifest.* is missing", ErrUnrepairable)
		}
		return nil, nil
	}
	file, err := p.read(name)
	if err != nil {
		return nil, err
	}
	second, err := p.read(copyPrefix + name)
	if err != nil {
		return nil, err
	}
	all := manifestFraming.scan(file)
	records, problem := unbroken(all), ""
	if slices.ContainsFunc(records, func(r record) bool { return r.corrected }) {
		problem = "the manifest had damaged bits, which were corrected"
	}
	if copied := unbroken(manifestFraming.scan(second)); len(copied) > len(records) {
		records, problem = copied, "part of the manifest is unreadable or cut off; it was restored from its copy"
	}
	m, ok := parseManifest(records)
	if !ok || len(all) > 0 && all[len(all)-1].start > records[len(records)-1].start || p.outdated(m) {
		return nil, fmt.Errorf("%w: %s is damaged or missing, and has no complete copy", ErrUnrepairable, name)
	}
	m.name = name
	if problem != "" {
		p.found(Finding{File: name, Problem: problem})
		p.steps = append(p.steps, func() error { return p.writeManifest(m) })
	}
	return m, nil
}

// outdated reports whether m has lost its end: files that it needs are gone, and
// there are newer tables that it does not know. Pebble would delete those.
func (p *Plan) outdated(m *manifest) bool {
	var newest, oldestLog uint64
	for _, name := range p.names {
		if n, ok := numberOf(name, ".sst"); ok {
			newest = max(newest, n)
		}
		if n, ok := numberOf(name, ".log"); ok && n >= m.firstLog && (oldestLog == 0 || n < oldestLog) {
			oldestLog = n
		}
	}
	if newest < m.nextFile {
		return false
	}
	for _, t := range m.tables {
		if !slices.Contains(p.names, tableName(t.file)) {
			return true
		}
	}
	// A start can also leave a new table below the first log, so the mark must name a log that is gone.
	text, _ := p.read(markFile) // inspectLogs reports it
	mark, _ := parseEvidence(text)
	return oldestLog > newest && slices.ContainsFunc(mark.logs, func(l syncedLog) bool {
		return l.size > 0 && l.number >= m.firstLog && l.number < newest
	})
}

func (p *Plan) writeManifest(m *manifest) error {
	return p.replace(m.name, manifestFraming.encode(m.records))
}

func parseManifest(records []record) (*manifest, bool) {
	m := &manifest{records: records, tables: map[uint64]table{}, backings: map[uint64]uint64{}}
	for _, r := range records {
		d := decoder{b: r.data}
		for len(d.b) > 0 {
			switch tag := d.number(); tag {
			case tagComparer:
				d.bytes()
			case tagFirstLog:
				m.firstLog = d.number()
			case tagNextFile:
				m.nextFile = d.number()
			case tagLastSequence, tagPreviousLog:
				d.number()
			case tagDeletedTable: // before the new tables of its record, so a move works
				d.number()
				delete(m.tables, d.number())
			case tagTable, tagTableWithExtra:
				t := parseTable(&d, tag == tagTableWithExtra)
				m.tables[t.number] = t
			case tagBacking:
				file := d.number()
				m.backings[file] = d.number()
			case tagDeletedBacking:
				delete(m.backings, d.number())
			default:
				d.fail()
			}
		}
		if d.bad {
			return nil, false
		}
	}
	return m, len(records) > 0
}

func parseTable(d *decoder, extra bool) table {
	t := table{level: d.number(), number: d.number(), size: d.number(),
		smallest: d.bytes(), largest: d.bytes(), firstSeq: d.number(), lastSeq: d.number()}
	t.file = t.number
	if len(t.smallest) < 8 || len(t.largest) < 8 {
		d.fail()
	}
	for extra && !d.bad {
		switch d.number() {
		case extraEnd:
			extra = false
		case extraCreated:
			t.created = (&decoder{b: d.bytes()}).number()
		case extraBacking:
			t.file = d.number()
		default:
			d.bytes()
		}
	}
	return t
}

// swap records that a new file of that number and size replaces the file behind
// tables. With size 0 nothing replaces it.
func (m *manifest) swap(tables []table, file, size uint64) {
	old, next := tables[0].file, file+1
	_, virtual := m.backings[old]
	var b []byte
	if virtual {
		b = appendNumbers(b, tagDeletedBacking, old)
		if size > 0 {
			b = appendNumbers(b, tagBacking, file, size)
		}
	}
	for _, t := range tables {
		b = appendNumbers(b, tagDeletedTable, t.level, t.number)
		if size == 0 {
			continue
		}
		if t.number, t.size = file, size; virtual {
			t.number, next = next, next+1
		}
		b = appendNumbers(b, tagTableWithExtra, t.level, t.number, t.size)
		b = appendBytes(appendBytes(b, t.smallest), t.largest)
		b = appendBytes(appendNumbers(b, t.firstSeq, t.lastSeq, extraCreated), appendNumbers(nil, t.created))
		if virtual {
			b = appendNumbers(b, extraBacking, file)
		}
		b = appendNumbers(b, extraEnd)
	}
	m.nextFile = next
	m.records = append(m.records, record{data: appendNumbers(b, tagNextFile, next)})
}
