package tsdb

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A block holds blockPoints points, and any more at the time of the last, column by column.
// Sensors send short decimal fractions, which are noise as binary floats. So numbers are
// scaled to integers where that is exact, and their differences are compressed.
const (
	blockVersion = 1
	blockPrecise = 2 // a version with two more columns: nanoseconds and residues
	blockSingles = 3 // aggregates of one reading each, which are written as readings
	blockPoints  = 1024
	maxColumn    = 1 << 20 // bytes, unpacked
	maxScale     = 9       // decimal places
	floatBits    = 0xff    // in place of a scale: the column holds IEEE 754 bits
)

var errRecord = errors.New("a stored record of the history is damaged")

// Neither constructor can fail with these options.
var (
	packer = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderCRC(false), zstd.WithWindowSize(128<<10))
		return e
	})
	unpacker = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxColumn))
		return d
	})
)

func encodeBlock(t tier, points []Point) []byte {
	version := byte(blockVersion)
	if slices.ContainsFunc(points, Point.precise) {
		version = blockPrecise
	} else if t != raw && countOf(points) == int64(len(points)) {
		version = blockSingles
	}
	b := binary.AppendUvarint([]byte{version}, uint64(len(points)))
	column := make([]int64, len(points))
	for i := range points {
		column[i] = points[i].Time
	}
	b = appendInts(b, column)
	if t == raw || version == blockSingles {
		b = appendFloats(b, column, func(i int) float64 { return points[i].Sum })
		var texts []byte
		last := 0
		for i := range points {
			if points[i].Text != "" {
				texts, last = appendText(binary.AppendUvarint(texts, uint64(i-last)), points[i].Text), i
			}
		}
		b = appendPacked(b, texts)
		if version == blockPrecise {
			b = appendPrecision(b, column, points)
		}
		return b
	}
	b = appendFloats(b, column, func(i int) float64 { return tidy(points[i].Sum) })
	b = appendFloats(b, column, func(i int) float64 { return points[i].Min })
	b = appendFloats(b, column, func(i int) float64 { return points[i].Max })
	for i := range points {
		column[i] = points[i].Count
	}
	return appendInts(b, column)
}

// precise reports whether a point needs more than milliseconds and a float.
func (p Point) precise() bool { return p.Nanos != 0 || p.Residue != 0 }

// appendPrecision writes the nanoseconds and residues. It uses column as scratch space.
func appendPrecision(b []byte, column []int64, points []Point) []byte {
	for i := range points {
		column[i] = int64(points[i].Nanos)
	}
	b = appendInts(b, column)
	for i := range points {
		column[i] = int64(points[i].Residue)
	}
	return appendInts(b, column)
}

// decodeBlock returns the points of a block. It puts them in buffer, if that has the capacity.
func decodeBlock(buffer []Point, t tier, b []byte) ([]Point, error) {
	d := decoder{b: b}
	version, n := d.number(), d.number()
	if version < blockVersion || version > blockSingles || n == 0 || n > blockPoints+8*MaxPerTime {
		return nil, errRecord
	}
	points := slices.Grow(buffer[:0], int(n))[:n]
	d.ints(n, func(i uint64, v int64) { points[i].Time = v })
	d.floats(n, func(i uint64, v float64) { points[i] = pointOf(points[i].Time, v, "") })
	if t != raw && version != blockSingles {
		d.floats(n, func(i uint64, v float64) { points[i].Min = v })
		d.floats(n, func(i uint64, v float64) { points[i].Max = v })
		d.ints(n, func(i uint64, v int64) { points[i].Count = v })
		return points, d.err
	}
	texts := decoder{b: d.packed()}
	for i := uint64(0); len(texts.b) > 0; {
		if i += texts.number(); i >= n {
			return nil, errRecord
		}
		points[i] = pointOf(points[i].Time, 0, texts.text())
	}
	if version == blockPrecise {
		d.ints(n, func(i uint64, v int64) { points[i].Nanos = int32(v) })
		d.ints(n, func(i uint64, v int64) { points[i].Residue = int16(v) })
	}
	return points, errors.Join(d.err, texts.err)
}

// appendFloats writes len(column) numbers without loss. It uses column as scratch space.
func appendFloats(b []byte, column []int64, at func(int) float64) []byte {
scales:
	for scale := range maxScale + 1 {
		unit := math.Pow10(scale)
		for i := range column {
			v := at(i)
			if column[i] = int64(math.Round(v * unit)); math.Abs(v*unit) > 1<<53 || float64(column[i])/unit != v {
				continue scales
			}
		}
		return appendInts(append(b, byte(scale)), column)
	}
	for i := range column {
		column[i] = int64(math.Float64bits(at(i)))
	}
	return appendInts(binary.AppendUvarint(b, floatBits), column)
}

func (d *decoder) floats(n uint64, set func(uint64, float64)) {
	scale := d.number()
	unit := math.Pow10(int(min(scale, maxScale)))
	d.ints(n, func(i uint64, v int64) {
		if scale == floatBits {
			set(i, math.Float64frombits(uint64(v)))
		} else {
			set(i, float64(v)/unit)
		}
	})
}

// appendInts writes the first value, a typical step, and how each step differs from it.
func appendInts(b []byte, column []int64) []byte {
	var typical int64
	if n := len(column); n > 3 { // the median of three
		x, y, z := column[1]-column[0], column[n/2]-column[n/2-1], column[n-1]-column[n-2]
		typical = max(min(x, y), min(max(x, y), z))
	}
	rest := make([]byte, 0, 2*len(column))
	for i := 1; i < len(column); i++ {
		rest = binary.AppendVarint(rest, column[i]-column[i-1]-typical)
	}
	return appendPacked(binary.AppendVarint(binary.AppendVarint(b, column[0]), typical), rest)
}

func (d *decoder) ints(n uint64, set func(uint64, int64)) {
	v, typical := d.signed(), d.signed()
	rest := decoder{b: d.packed()}
	for i := range n {
		if i > 0 {
			v += typical + rest.signed()
		}
		set(i, v)
	}
	d.err = errors.Join(d.err, rest.err)
}

// appendPacked writes data, compressed if that is shorter.
func appendPacked(b, data []byte) []byte {
	var packed byte
	if len(data) > 32 {
		if z := packer().EncodeAll(data, nil); len(z) < len(data) {
			data, packed = z, 1
		}
	}
	return appendText(append(b, packed), data)
}

func (d *decoder) packed() []byte {
	if packed, data := d.number(), d.take(d.number()); packed == 0 {
		return data
	} else if data, err := unpacker().DecodeAll(data, nil); err == nil {
		return data
	}
	d.fail()
	return nil
}

func appendText[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// A decoder reads the fields of a record. After an error it yields zeros.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) fail() { d.b, d.err = nil, errRecord }

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) signed() int64 {
	v := d.number()
	return int64(v>>1) ^ -int64(v&1)
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) text() string { return string(d.take(d.number())) }

// The journal and the memory hold readings one by one: the time since the reading
// before, then a number whose two low bits say what the rest is.
const (
	asHundredths = iota
	asFloat
	asText
	asPrecise // the nanoseconds; the residue follows, and then one of the other forms
)

func appendReading(b []byte, since int64, p *Point) []byte {
	b = binary.AppendVarint(b, p.Time-since)
	if p.precise() {
		b = binary.AppendVarint(b, int64(p.Nanos)<<2+asPrecise)
		b = binary.AppendVarint(b, int64(p.Residue))
	}
	switch n := math.Round(p.Sum * 100); {
	case p.Text != "":
		return appendText(append(b, asText<<1), p.Text)
	case math.Abs(n) < 1<<50 && n/100 == p.Sum:
		return binary.AppendVarint(b, int64(n)<<2+asHundredths)
	}
	return binary.AppendUvarint(append(b, asFloat<<1), math.Float64bits(p.Sum))
}

func (d *decoder) reading(since int64) Point {
	t, v := since+d.signed(), d.signed()
	if v&3 != asPrecise {
		return d.value(t, v)
	}
	residue := d.signed()
	p := d.value(t, d.signed())
	p.Nanos, p.Residue = int32(v>>2), int16(residue)
	return p
}

// value reads the rest of a reading whose form and first number are in v.
func (d *decoder) value(t, v int64) Point {
	switch v & 3 {
	case asText:
		return pointOf(t, 0, d.text())
	case asFloat:
		return pointOf(t, math.Float64frombits(d.number()), "")
	}
	return pointOf(t, float64(v>>2)/100, "")
}
