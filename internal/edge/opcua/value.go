package opcua

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	// maxDepth is how deep arrays and structures may nest in one value.
	maxDepth = 16
	// maxSteps bounds the work for one value, whose elements may be empty structures.
	maxSteps = 10 * plan.MaxPoints
	// maxByteString is the longest ByteString that fits a text in hexadecimal.
	maxByteString = 50
	// maxMemberName bounds the names that a server's types can make, in bytes.
	maxMemberName = 200
)

var (
	errTooDeep        = fmt.Errorf("the value is nested more than %d deep; name the nodes of its members instead", maxDepth)
	errTooManyMembers = fmt.Errorf("the value has more than %d members; name the nodes of some of them instead", plan.MaxPoints)
	errLongName       = fmt.Errorf("a member's name is longer than %d bytes; name the nodes of the members instead", maxMemberName)
	errMismatch       = errors.New("the structure does not match the server's description of it; name the nodes of its members instead")
)

// A dataType says how a value is encoded: as a built-in type, or as a structure of fields.
type dataType struct {
	builtin ua.TypeID // 0 for a structure
	union   bool      // a number says which one of the fields follows
	masked  bool      // a bit mask says which of the optional fields follow
	fields  []field
	// err says why the type is unknown. It matters only to a value that uses the type.
	err error
}

// A field is a member of a structure.
type field struct {
	name       string
	of         *dataType
	dimensions int    // 0 for a single value
	bit        uint32 // in the mask, if the field is optional
}

// A flattener turns a value into one sample for each number, boolean or text in it.
type flattener struct {
	// structure returns the type of the structures with an encoding ID.
	structure  func(encoding *ua.NodeID) (*dataType, error)
	namespaces []string

	samples []plan.Sample
	steps   int
}

// flatten returns the members of an encoded variant. Their Point and Time are not set.
func (f *flattener) flatten(variant []byte) ([]plan.Sample, error) {
	f.samples, f.steps = nil, 0
	if err := f.variant(&reader{rest: variant}, "", 0); err != nil {
		return nil, err
	}
	return f.samples, nil
}

func (f *flattener) variant(r *reader, member string, depth int) error {
	// The dimensions follow the elements, so the end is needed first.
	end := *r
	mask := r.byte()
	of := &dataType{builtin: ua.TypeID(mask & variantType)}
	if of.builtin == ua.TypeIDNull {
		return r.err
	}
	if mask&ua.VariantArrayValues == 0 {
		return f.value(r, of, member, depth)
	}
	end.byte()
	count := 0
	end.array(len(end.rest), func() {
		end.skip(of.builtin, 0)
		count++
	})
	dimensions := []int{count}
	if mask&ua.VariantArrayDimensions != 0 {
		if given := end.dimensions(); len(given) > 1 {
			dimensions = given
		}
	}
	if end.err != nil {
		return end.err
	}
	if elements(dimensions) != min(count, maxSteps+1) {
		return errMalformed
	}
	r.length()
	err := f.array(r, of, dimensions, member, depth)
	*r = end
	return err
}

func (r *reader) dimensions() (sizes []int) {
	r.array(maxDepth, func() { sizes = append(sizes, max(int(r.int32()), 0)) })
	return sizes
}

// elements returns the size of an array, or maxSteps+1 if it is larger than that.
func elements(dimensions []int) int {
	if len(dimensions) == 0 {
		return 0
	}
	count := int64(1)
	for _, size := range dimensions {
		count = min(count*int64(size), maxSteps+1)
	}
	return int(count)
}

// array reads elements in row-major order.
func (f *flattener) array(r *reader, of *dataType, dimensions []int, member string, depth int) error {
	if elements(dimensions) == 0 {
		return r.err
	}
	for i := range dimensions[0] {
		name := member + "[" + strconv.Itoa(i) + "]"
		var err error
		if len(dimensions) > 1 {
			err = f.array(r, of, dimensions[1:], name, depth+1)
		} else {
			err = f.value(r, of, name, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *flattener) value(r *reader, of *dataType, member string, depth int) error {
	f.steps++
	switch {
	case of.err != nil:
		return of.err
	case depth > maxDepth:
		return errTooDeep
	case len(member) > maxMemberName:
		return errLongName
	case f.steps > maxSteps || len(f.samples) == plan.MaxPoints:
		return errTooManyMembers
	}
	switch of.builtin {
	case ua.TypeIDNull:
		return f.fields(r, of, member, depth+1)
	case ua.TypeIDVariant:
		return f.variant(r, member, depth+1)
	case ua.TypeIDExtensionObject:
		return f.extension(r, member, depth)
	case ua.TypeIDDataValue:
		return f.dataValue(r, member, depth+1)
	case ua.TypeIDDiagnosticInfo:
		r.skipDiagnostics()
		return r.err
	}
	sample := plan.Sample{Member: member}
	sample.Value, sample.Fault = f.scalar(r, of.builtin)
	f.samples = append(f.samples, sample)
	return r.err
}

func (f *flattener) dataValue(r *reader, member string, depth int) error {
	v := r.dataValue(0)
	switch {
	case r.err != nil:
		return r.err
	case !good(v.status):
		f.samples = append(f.samples, plan.Sample{Member: member, Fault: describe(v.status)})
	case v.variant != nil:
		return f.variant(&reader{rest: v.variant}, member, depth)
	}
	return nil
}

func (f *flattener) extension(r *reader, member string, depth int) error {
	x := r.extension()
	if r.err != nil || x.format == ua.ExtensionObjectEmpty {
		return r.err
	}
	if x.format != ua.ExtensionObjectBinary {
		return errors.New("the structure is encoded as XML; name the nodes of its members instead")
	}
	of, err := f.structure(x.encoding)
	if err != nil {
		return err
	}
	body := &reader{rest: x.body}
	err = f.value(body, of, member, depth)
	// A wrong description shifts the fields, so no member can be trusted.
	if body.err != nil || err == nil && len(body.rest) > 0 {
		return errMismatch
	}
	return err
}

// fields reads a structure (Part 6, 5.2.6 to 5.2.8).
func (f *flattener) fields(r *reader, of *dataType, member string, depth int) error {
	if of.union {
		choice := r.uint32()
		if choice == 0 {
			return r.err
		}
		if choice > uint32(len(of.fields)) {
			return errMismatch
		}
		return f.field(r, of.fields[choice-1], member, depth)
	}
	var present uint32
	if of.masked {
		present = r.uint32()
	}
	for _, x := range of.fields {
		if x.bit != 0 && present&x.bit == 0 {
			continue
		}
		if err := f.field(r, x, member, depth); err != nil {
			return err
		}
	}
	return r.err
}

func (f *flattener) field(r *reader, x field, member string, depth int) error {
	member += "." + x.name
	switch x.dimensions {
	case 0:
		return f.value(r, x.of, member, depth)
	case 1:
		return f.array(r, x.of, []int{max(int(r.int32()), 0)}, member, depth)
	}
	return f.array(r, x.of, r.dimensions(), member, depth)
}

// scalar reads a value that makes one channel.
func (f *flattener) scalar(r *reader, kind ua.TypeID) (value any, fault string) {
	switch kind {
	case ua.TypeIDBoolean:
		return r.byte() != 0, ""
	case ua.TypeIDSByte:
		return float64(int8(r.byte())), ""
	case ua.TypeIDByte:
		return float64(r.byte()), ""
	case ua.TypeIDInt16:
		return float64(int16(r.uint16())), ""
	case ua.TypeIDUint16:
		return float64(r.uint16()), ""
	case ua.TypeIDInt32:
		return float64(r.int32()), ""
	case ua.TypeIDUint32, ua.TypeIDStatusCode:
		return float64(r.uint32()), ""
	case ua.TypeIDInt64:
		return int64(r.unsigned(8)), ""
	case ua.TypeIDUint64:
		return r.unsigned(8), ""
	case ua.TypeIDFloat:
		return plan.Widen(math.Float32frombits(r.uint32())), ""
	case ua.TypeIDDouble:
		return math.Float64frombits(r.unsigned(8)), ""
	case ua.TypeIDString, ua.TypeIDXMLElement:
		return r.string(), ""
	case ua.TypeIDLocalizedText:
		return r.localizedText(), ""
	case ua.TypeIDQualifiedName:
		return r.qualifiedName(), ""
	case ua.TypeIDGUID:
		return r.guid(), ""
	case ua.TypeIDDateTime:
		return formatTime(r.ticks()), ""
	case ua.TypeIDNodeID, ua.TypeIDExpandedNodeID:
		x := r.expandedNodeID()
		if x.uri != "" && x.node.SetNamespace(1) == nil {
			return formatNode(x.node, []string{"", x.uri}), ""
		}
		return formatNode(x.node, f.namespaces), ""
	case ua.TypeIDByteString:
		b := r.bytes()
		if len(b) > maxByteString {
			return nil, fmt.Sprintf("the value is a ByteString of more than %d bytes, such as a file or an image, which the history cannot hold", maxByteString)
		}
		return hex.EncodeToString(b), ""
	}
	r.fail()
	return nil, ""
}

// formatTime returns "" for the values that stand for no time.
func formatTime(t ticks) string {
	if !t.valid() {
		return ""
	}
	return t.time().UTC().Format(time.RFC3339Nano)
}
