package opcua

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gopcua/opcua/ua"
)

// maxNesting is how deep a message may nest variants and diagnostics. It is the depth that
// the standard asks decoders to support.
const maxNesting = 100

var errMalformed = errors.New("the server's answer is malformed")

// A reader decodes OPC UA's binary encoding (Part 6, 5.2). After the first error, every
// method returns zero values. It never trusts a length that exceeds the input.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) fail() {
	r.rest, r.err = nil, errMalformed
}

// take returns the next n bytes without copying them.
func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// unsigned reads a little-endian integer of up to eight bytes.
func (r *reader) unsigned(size int) uint64 {
	var b [8]byte
	copy(b[:], r.take(size))
	return binary.LittleEndian.Uint64(b[:])
}

func (r *reader) byte() byte            { return byte(r.unsigned(1)) }
func (r *reader) uint16() uint16        { return uint16(r.unsigned(2)) }
func (r *reader) uint32() uint32        { return uint32(r.unsigned(4)) }
func (r *reader) int32() int32          { return int32(r.unsigned(4)) }
func (r *reader) ticks() ticks          { return ticks(r.unsigned(8)) }
func (r *reader) status() ua.StatusCode { return ua.StatusCode(r.uint32()) }
func (r *reader) bytes() []byte         { return r.take(r.length()) }
func (r *reader) string() string        { return string(r.bytes()) }

// length reads the length of a string or an array. A null one has length 0.
func (r *reader) length() int {
	n := int(r.int32())
	if n < -1 || n > len(r.rest) {
		r.fail()
		return 0
	}
	return max(n, 0)
}

// array calls element for each element of an array, which may have up to limit of them.
func (r *reader) array(limit int, element func()) {
	n := r.length()
	if n > limit {
		r.rest, r.err = nil, fmt.Errorf("the server sent a list of %d entries, where the limit is %d", n, limit)
	}
	for i := 0; i < n && r.err == nil; i++ {
		element()
	}
}

func (r *reader) skipStrings() {
	r.array(len(r.rest), func() { r.bytes() })
}

func (r *reader) guid() string {
	return fmt.Sprintf("%08X-%04X-%04X-%X-%X", r.uint32(), r.uint16(), r.uint16(), r.take(2), r.take(6))
}

// An expandedNodeID may name its namespace by URI, and may be on another server.
type expandedNodeID struct {
	node   *ua.NodeID
	uri    string
	remote bool
}

func (r *reader) nodeID() *ua.NodeID { return r.expandedNodeID().node }

func (r *reader) expandedNodeID() expandedNodeID {
	const hasURI, hasServer = 0x80, 0x40
	x := expandedNodeID{node: standardNode(0)}
	mask := r.byte()
	switch ua.NodeIDType(mask &^ (hasURI | hasServer)) {
	case ua.NodeIDTypeTwoByte:
		x.node = standardNode(uint32(r.byte()))
	case ua.NodeIDTypeFourByte:
		x.node = ua.NewNumericNodeID(uint16(r.byte()), uint32(r.uint16()))
	case ua.NodeIDTypeNumeric:
		x.node = ua.NewNumericNodeID(r.uint16(), r.uint32())
	case ua.NodeIDTypeString:
		x.node = ua.NewStringNodeID(r.uint16(), r.string())
	case ua.NodeIDTypeGUID:
		namespace, guid := r.uint16(), r.guid()
		if r.err == nil {
			x.node = ua.NewGUIDNodeID(namespace, guid)
		}
	case ua.NodeIDTypeByteString:
		x.node = ua.NewByteStringNodeID(r.uint16(), []byte(r.string()))
	default:
		r.fail()
	}
	if mask&hasURI != 0 {
		x.uri = r.string()
	}
	if mask&hasServer != 0 {
		x.remote = r.uint32() != 0
	}
	return x
}

func (r *reader) qualifiedName() string {
	r.uint16() // namespace
	return r.string()
}

func (r *reader) localizedText() string {
	const hasLocale, hasText = 1, 2
	mask := r.byte()
	if mask&hasLocale != 0 {
		r.bytes()
	}
	if mask&hasText != 0 {
		return r.string()
	}
	return ""
}

// An extension is an ExtensionObject: a structure that has not been decoded.
type extension struct {
	encoding *ua.NodeID
	format   byte // ua.ExtensionObjectEmpty, Binary or XML
	body     []byte
}

func (r *reader) extension() extension {
	x := extension{encoding: r.nodeID(), format: r.byte()}
	if x.format != ua.ExtensionObjectEmpty {
		x.body = r.bytes()
	}
	return x
}

func (r *reader) skipDiagnostics() {
	const hasText, hasStatus, hasInner = 0x10, 0x20, 0x40
	for range maxNesting {
		mask := r.byte()
		for _, index := range []byte{1, 2, 4, 8} {
			if mask&index != 0 {
				r.int32()
			}
		}
		if mask&hasText != 0 {
			r.bytes()
		}
		if mask&hasStatus != 0 {
			_ = r.status()
		}
		if mask&hasInner == 0 {
			return
		}
	}
	r.fail()
}

// A dataValue is a value with its quality and times.
type dataValue struct {
	variant        []byte // still encoded; nil if there is none
	status         ua.StatusCode
	source, server ticks
}

func (r *reader) dataValue(depth int) dataValue {
	var v dataValue
	mask := r.byte()
	if mask&ua.DataValueValue != 0 {
		start := r.rest
		r.skipVariant(depth)
		v.variant = start[:len(start)-len(r.rest)]
	}
	if mask&ua.DataValueStatusCode != 0 {
		v.status = r.status()
	}
	if mask&ua.DataValueSourceTimestamp != 0 {
		v.source = r.ticks()
	}
	if mask&ua.DataValueSourcePicoseconds != 0 {
		r.uint16()
	}
	if mask&ua.DataValueServerTimestamp != 0 {
		v.server = r.ticks()
	}
	if mask&ua.DataValueServerPicoseconds != 0 {
		r.uint16()
	}
	return v
}

// variantType masks the built-in type in a variant's first byte.
const variantType = 0x3f

func (r *reader) skipVariant(depth int) {
	if depth > maxNesting {
		r.fail()
		return
	}
	mask := r.byte()
	kind := ua.TypeID(mask & variantType)
	if kind == ua.TypeIDNull {
		return
	}
	if mask&ua.VariantArrayValues == 0 {
		r.skip(kind, depth)
		return
	}
	r.array(len(r.rest), func() { r.skip(kind, depth) })
	if mask&ua.VariantArrayDimensions != 0 {
		r.array(len(r.rest), func() { r.int32() })
	}
}

// skip passes over one value of a built-in type.
func (r *reader) skip(kind ua.TypeID, depth int) {
	switch kind {
	case ua.TypeIDBoolean, ua.TypeIDSByte, ua.TypeIDByte:
		r.take(1)
	case ua.TypeIDInt16, ua.TypeIDUint16:
		r.take(2)
	case ua.TypeIDInt32, ua.TypeIDUint32, ua.TypeIDFloat, ua.TypeIDStatusCode:
		r.take(4)
	case ua.TypeIDInt64, ua.TypeIDUint64, ua.TypeIDDouble, ua.TypeIDDateTime:
		r.take(8)
	case ua.TypeIDGUID:
		r.take(16)
	case ua.TypeIDString, ua.TypeIDByteString, ua.TypeIDXMLElement:
		r.bytes()
	case ua.TypeIDNodeID, ua.TypeIDExpandedNodeID:
		r.expandedNodeID()
	case ua.TypeIDQualifiedName:
		r.qualifiedName()
	case ua.TypeIDLocalizedText:
		r.localizedText()
	case ua.TypeIDExtensionObject:
		r.extension()
	case ua.TypeIDDataValue:
		r.dataValue(depth + 1)
	case ua.TypeIDVariant:
		r.skipVariant(depth + 1)
	case ua.TypeIDDiagnosticInfo:
		r.skipDiagnostics()
	default:
		r.fail()
	}
}

// scalar returns a reader for the value if it is good and one value of the given type.
// Otherwise the reader has failed.
func (v dataValue) scalar(kind ua.TypeID) *reader {
	r := &reader{rest: v.variant}
	if !good(v.status) || r.byte() != byte(kind) {
		r.fail()
	}
	return r
}
