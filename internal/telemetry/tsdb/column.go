package tsdb

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	maxColumn = 32 << 20 // bytes, unpacked: the largest block, full of the longest texts
	maxScale  = 9        // decimal places
	floatBits = 0xff     // in place of a scale: the column holds IEEE 754 bits
)

var (
	packer = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, // it cannot fail with these options
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true),
			zstd.WithEncoderCRC(false), zstd.WithWindowSize(128<<10))
		return e
	})
	unpacker = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxColumn)) // nor can this
		return d
	})
)

// A column is scratch space in which the columns of a block are encoded or decoded, one at a time.
// A method's result is valid until the next call.
type column struct {
	ints   []int64
	floats []float64
	plain  []byte
	packed []byte
}

var columns = sync.Pool{New: func() any { return new(column) }}

// borrowColumn returns a column of n values, which are left over from its last use.
func borrowColumn(n int) *column {
	c := columns.Get().(*column)
	c.ints = slices.Grow(c.ints[:0], n)[:n]
	c.floats = slices.Grow(c.floats[:0], n)[:n]
	return c
}

func (c *column) release() { columns.Put(c) }

// appendFloats writes floats without loss. It overwrites ints.
func (c *column) appendFloats(b []byte) []byte {
	for scale := range maxScale + 1 {
		if c.scale(math.Pow10(scale)) {
			return c.appendInts(append(b, byte(scale)))
		}
	}
	for i, v := range c.floats {
		c.ints[i] = int64(math.Float64bits(v))
	}
	return c.appendInts(binary.AppendUvarint(b, floatBits))
}

// scale sets ints to floats times unit, and reports whether that is exact.
func (c *column) scale(unit float64) bool {
	for i, v := range c.floats {
		n := math.RoundToEven(v * unit)
		if math.Abs(n) > 1<<53 || n/unit != v {
			return false
		}
		c.ints[i] = int64(n)
	}
	return true
}

func (c *column) readFloats(d *decoder) []float64 {
	scale := d.number()
	unit := math.Pow10(int(min(scale, maxScale)))
	for i, v := range c.readInts(d) {
		if scale == floatBits {
			c.floats[i] = math.Float64frombits(uint64(v))
		} else {
			c.floats[i] = float64(v) / unit
		}
	}
	return c.floats
}

// appendInts writes the first of ints, a typical step, and how each step differs from it.
func (c *column) appendInts(b []byte) []byte {
	values := c.ints
	var typical int64
	if n := len(values); n > 3 { // the median of three
		x, y, z := values[1]-values[0], values[n/2]-values[n/2-1], values[n-1]-values[n-2]
		typical = max(min(x, y), min(max(x, y), z))
	}
	rest := c.plain[:0]
	for i := 1; i < len(values); i++ {
		rest = binary.AppendVarint(rest, values[i]-values[i-1]-typical)
	}
	c.plain = rest
	b = binary.AppendVarint(b, values[0])
	b = binary.AppendVarint(b, typical)
	return c.appendPacked(b, rest)
}

func (c *column) readInts(d *decoder) []int64 {
	v, typical := d.signed(), d.signed()
	rest := c.readPacked(d)
	c.ints[0] = v
	for i := 1; i < len(c.ints); i++ {
		difference, size := binary.Uvarint(rest) // unlike Varint, it is inlined
		if size <= 0 {
			d.fail()
			clear(c.ints) // they may be another organisation's
			break
		}
		rest = rest[size:]
		v += typical + unzigzag(difference)
		c.ints[i] = v
	}
	return c.ints
}

// appendPacked writes data, compressed if that is shorter.
func (c *column) appendPacked(b, data []byte) []byte {
	if len(data) > 32 {
		c.packed = packer().EncodeAll(data, c.packed[:0])
		if len(c.packed) < len(data) {
			return appendText(append(b, 1), c.packed)
		}
	}
	return appendText(append(b, 0), data)
}

func (c *column) readPacked(d *decoder) []byte {
	compressed := d.number() != 0
	data := d.take(d.number())
	if !compressed {
		return data
	}
	plain, err := unpacker().DecodeAll(data, c.plain[:0])
	if err != nil {
		d.fail()
		return nil
	}
	c.plain = plain
	return plain
}
