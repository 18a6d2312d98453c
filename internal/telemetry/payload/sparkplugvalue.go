package payload

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Sparkplug's data types.
const (
	typeInt8     = 1
	typeInt16    = 2
	typeInt32    = 3
	typeInt64    = 4
	typeUInt8    = 5
	typeUInt16   = 6
	typeUInt32   = 7
	typeUInt64   = 8
	typeFloat    = 9
	typeDouble   = 10
	typeBoolean  = 11
	typeString   = 12
	typeDateTime = 13
	// The number of an array type is the number of its item type plus arrayOffset.
	arrayOffset = 21
)

// typeSizes are the bytes that a number takes, also in an array.
var typeSizes = map[uint64]int{
	typeInt8: 1, typeInt16: 2, typeInt32: 4, typeInt64: 8, typeUInt8: 1, typeUInt16: 2, typeUInt32: 4, typeUInt64: 8,
	typeFloat: 4, typeDouble: 8, typeDateTime: 8,
}

// maxArray is how many items an array may have.
const maxArray = 1000

// sparkplugValue returns a metric's value for reading.Event.Add, and reports whether it can be recorded.
func sparkplugValue(datatype uint64, f wireField) (any, bool) {
	switch f.id {
	case metricInt, metricLong: // libraries disagree about which of the two a UInt32 is in
		if datatype == typeFloat || datatype == typeDouble || typeSizes[datatype] == 0 {
			return nil, false // without its type, its sign is unknown
		}
		if datatype == typeInt64 && f.id == metricInt {
			datatype = typeInt32
		}
		return sparkplugNumber(datatype, f.number), true
	case metricFloat:
		return sparkplugNumber(typeFloat, f.number), true
	case metricDouble:
		return sparkplugNumber(typeDouble, f.number), true
	case metricBoolean:
		return f.number != 0, true
	case metricString:
		return reading.Verbatim(string(f.bytes)), utf8.Valid(f.bytes)
	case metricBytes:
		if datatype > arrayOffset {
			return sparkplugArray(datatype-arrayOffset, f.bytes)
		}
	}
	return nil, false
}

// sparkplugNumber reads the low bits of a number. Some libraries extend the sign of a short one, and some do not.
func sparkplugNumber(datatype, bits uint64) any {
	unused := 64 - 8*typeSizes[datatype]
	switch datatype {
	case typeFloat: // 21.1, and not 21.100000381469727
		n, _ := numberOf(strconv.FormatFloat(float64(math.Float32frombits(uint32(bits))), 'g', -1, 32))
		return n
	case typeDouble:
		return math.Float64frombits(bits)
	case typeDateTime:
		return reading.Verbatim(time.UnixMilli(int64(bits)).UTC().Format(time.RFC3339Nano))
	case typeInt8, typeInt16, typeInt32, typeInt64:
		return json.Number(strconv.FormatInt(int64(bits<<unused)>>unused, 10))
	}
	return json.Number(strconv.FormatUint(bits<<unused>>unused, 10))
}

// sparkplugArray reads packed items. Numbers are little-endian.
func sparkplugArray(datatype uint64, packed []byte) (any, bool) {
	var items []any
	switch size := typeSizes[datatype]; {
	case datatype == typeBoolean && len(packed) >= 4: // a count, then bits, the highest first
		count, bits := binary.LittleEndian.Uint32(packed), packed[4:]
		if count > maxArray || int(count) > 8*len(bits) {
			return nil, false
		}
		for i := range count {
			items = append(items, bits[i/8]&(0x80>>(i%8)) != 0)
		}
	case datatype == typeString && utf8.Valid(packed): // each ends with a NUL
		for text := range strings.SplitAfterSeq(string(packed), "\x00") {
			if len(items) > maxArray {
				return nil, false
			}
			if text != "" {
				items = append(items, reading.Verbatim(strings.TrimSuffix(text, "\x00")))
			}
		}
	case size > 0 && len(packed)%size == 0 && len(packed)/size <= maxArray:
		for ; len(packed) > 0; packed = packed[size:] {
			var bits [8]byte
			copy(bits[:], packed[:size])
			items = append(items, sparkplugNumber(datatype, binary.LittleEndian.Uint64(bits[:])))
		}
	default:
		return nil, false
	}
	return items, true
}
