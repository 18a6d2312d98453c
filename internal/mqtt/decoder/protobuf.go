package decoder

import (
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Two bytes can stand for a message with hundreds of zeros. So the JSON may have baseOutput bytes and
// outputPerByte for each byte of the payload, up to maxOutput. An absent field counts as one byte.
const (
	baseOutput    = 16 << 10
	outputPerByte = 64
	maxOutput     = 256 << 10
)

// protobuf is the format of one Protobuf message.
type protobuf struct {
	message protoreflect.MessageDescriptor
}

// unmarshal knows no extensions, and leaves required fields to the jsonWriter, whose work is bounded.
var unmarshal = proto.UnmarshalOptions{RecursionLimit: maxDepth, AllowPartial: true, Resolver: new(protoregistry.Types)}

func (p protobuf) decode(raw []byte, _ int) (_ []byte, err error) {
	defer refusePanic(&err, "it is not valid Protobuf")
	m := dynamicpb.NewMessage(p.message)
	if err := unmarshal.Unmarshal(raw, m); err != nil {
		reason := strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:"))
		if strings.Contains(reason, "recursion depth") { // the library has no value for this error
			return nil, invalid("it has more than %d levels of messages", maxDepth)
		}
		return nil, invalid("it is not a whole Protobuf message %s: %.200s", p.message.Name(), reason)
	}
	if len(raw) > 0 && len(m.GetUnknown()) == len(raw) { // it would read as all zeros
		return nil, invalid("none of its fields fits %s; the device may send another message", p.message.Name())
	}
	w := jsonWriter{limit: min(baseOutput+outputPerByte*len(raw), maxOutput)}
	if err := w.object(m); err != nil {
		return nil, err
	}
	return w.out, nil
}

// A jsonWriter writes a message as JSON. Unlike package protojson, it writes 64-bit integers and durations
// as numbers, which conditions and schemas can compare, and it stops at a limit.
type jsonWriter struct {
	out    []byte
	absent int // fields that were looked at and left out
	limit  int
}

func (w *jsonWriter) checkLimit() error {
	if len(w.out)+w.absent > w.limit {
		return invalid("its JSON would have more than the %d bytes that a payload of its size may become", w.limit)
	}
	return nil
}

func (w *jsonWriter) object(m protoreflect.Message) error {
	if err := checkWireTypes(m); err != nil {
		return err
	}
	isTop := len(w.out) == 0
	w.out = append(w.out, '{')
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		// A field without presence is not sent when it is zero, so its absence is a reading of zero. A time is the exception: no event is from 1970.
		isTime := isTop && (f.Name() == "ts" || f.Name() == "time" || f.Name() == "timestamp")
		if (f.HasPresence() || isTime) && !m.Has(f) {
			if f.Cardinality() == protoreflect.Required {
				return invalid("it lacks the required field %s", f.Name())
			}
			w.absent++
			continue
		}
		w.out = appendKey(w.out, string(f.Name()))
		if err := w.field(f, m.Get(f)); err != nil {
			return err
		}
	}
	w.out = append(w.out, '}')
	return w.checkLimit()
}

// checkWireTypes refuses a declared field that was sent as another type. The library treats it as unknown, so it would read as zero.
func checkWireTypes(m protoreflect.Message) error {
	for rest := m.GetUnknown(); len(rest) > 0; {
		number, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return invalid("it is not valid Protobuf")
		}
		if f := m.Descriptor().Fields().ByNumber(number); f != nil {
			return invalid("its field %s (%d) was not sent as %s; the device has another schema", f.Name(), number, f.Kind())
		}
		rest = rest[size:]
	}
	return nil
}

func (w *jsonWriter) field(f protoreflect.FieldDescriptor, v protoreflect.Value) error {
	if f.IsMap() {
		return w.entries(f.MapValue(), v.Map())
	}
	if !f.IsList() {
		return w.value(f, v)
	}
	w.out = append(w.out, '[')
	for i := range v.List().Len() {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if err := w.value(f, v.List().Get(i)); err != nil {
			return err
		}
	}
	w.out = append(w.out, ']')
	return w.checkLimit()
}

func (w *jsonWriter) entries(f protoreflect.FieldDescriptor, m protoreflect.Map) error {
	values := map[string]protoreflect.Value{}
	for key, v := range m.Range {
		values[key.String()] = v
	}
	w.out = append(w.out, '{')
	for _, key := range slices.Sorted(maps.Keys(values)) {
		w.out = appendKey(w.out, key)
		if err := w.value(f, values[key]); err != nil {
			return err
		}
	}
	w.out = append(w.out, '}')
	return w.checkLimit()
}

func (w *jsonWriter) value(f protoreflect.FieldDescriptor, v protoreflect.Value) error {
	switch x := v.Interface().(type) {
	case bool:
		w.out = strconv.AppendBool(w.out, x)
	case int32, int64:
		w.out = strconv.AppendInt(w.out, v.Int(), 10)
	case uint32, uint64:
		w.out = strconv.AppendUint(w.out, v.Uint(), 10)
	case float32:
		w.out = appendFloat(w.out, float64(x), 32)
	case float64:
		w.out = appendFloat(w.out, x, 64)
	case string:
		w.out = appendString(w.out, x)
	case []byte:
		w.out = appendString(w.out, base64.StdEncoding.EncodeToString(x))
	case protoreflect.EnumNumber:
		w.enum(f.Enum(), x)
	case protoreflect.Message:
		if err := w.message(f, x); err != nil {
			return err
		}
	}
	return w.checkLimit()
}

// enum writes a value's name or, if newer firmware has added it, its number.
func (w *jsonWriter) enum(e protoreflect.EnumDescriptor, number protoreflect.EnumNumber) {
	known := e.Values().ByNumber(number)
	switch {
	case e.FullName() == "google.protobuf.NullValue":
		w.out = append(w.out, "null"...)
	case known == nil:
		w.out = strconv.AppendInt(w.out, int64(number), 10)
	default:
		w.out = appendString(w.out, string(known.Name()))
	}
}

// message writes the message in a field. A well-known type becomes the value that it stands for.
func (w *jsonWriter) message(f protoreflect.FieldDescriptor, m protoreflect.Message) error {
	if m.Descriptor().FullName().Parent() != "google.protobuf" {
		return w.object(m)
	}
	if err := checkWireTypes(m); err != nil {
		return err
	}
	fields := m.Descriptor().Fields()
	first, second := fields.ByNumber(1), fields.ByNumber(2)
	switch m.Descriptor().Name() {
	case "Timestamp":
		nanos := m.Get(second).Int()
		at := time.Unix(m.Get(first).Int(), nanos).UTC()
		if at.Year() < 1 || at.Year() > 9999 || nanos < 0 || nanos >= 1e9 {
			return invalid("its field %s is no valid timestamp; the device may send milliseconds as seconds", f.Name())
		}
		w.out = appendString(w.out, at.Format(time.RFC3339Nano))
	case "Duration":
		w.out = appendFloat(w.out, float64(m.Get(first).Int())+float64(m.Get(second).Int())/1e9, 64)
	case "Value":
		chosen := m.WhichOneof(first.ContainingOneof())
		if chosen != nil {
			return w.field(chosen, m.Get(chosen))
		}
		w.out = append(w.out, "null"...)
	case "Struct", "ListValue", "BoolValue", "StringValue", "BytesValue", "FloatValue", "DoubleValue", "Int32Value", "Int64Value", "UInt32Value", "UInt64Value":
		if first.HasPresence() { // a schema's own type of that name, which could contain itself without end
			return w.object(m)
		}
		return w.field(first, m.Get(first))
	default:
		return w.object(m)
	}
	return nil
}
