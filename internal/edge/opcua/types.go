package opcua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	// maxTypeParts is how many types and fields are kept for one server.
	maxTypeParts = 20_000
	// bytesPerPart is how much text counts as a further part.
	bytesPerPart = 512
	// typeCacheTTL is how long descriptions of types are trusted. A new PLC program changes them.
	typeCacheTTL = 10 * time.Minute
	// typesRetry replaces typeCacheTTL while a structure cannot be decoded.
	typesRetry = time.Minute
)

var (
	errUndescribed  = errors.New("the server does not describe this structure; name the nodes of its members instead, which keepmq edge discover finds")
	errTooManyTypes = fmt.Errorf("the server's structures have more than %d types and fields; name the nodes of their members instead", maxTypeParts)
)

// A typeCache learns from a server how its structures are encoded.
type typeCache struct {
	session      *session
	byEncoding   map[string]*dataType
	byID         map[string]*dataType
	dictionaries map[string]*dictionary
	parts        int
	expires      time.Time
}

func newTypeCache(s *session) *typeCache {
	t := &typeCache{session: s}
	t.reset()
	return t
}

func (t *typeCache) reset() {
	t.byEncoding, t.byID, t.dictionaries = map[string]*dataType{}, map[string]*dataType{}, map[string]*dictionary{}
	t.parts, t.expires = 0, time.Now().Add(typeCacheTTL)
}

// members returns the samples for a value of a node, or a fault that holds for all of them.
// An error means that the session failed.
func (t *typeCache) members(ctx context.Context, node *ua.NodeID, v dataValue) (samples []plan.Sample, fault string, err error) {
	switch {
	case v.status == ua.StatusBadResponseTooLarge:
		return nil, fmt.Sprintf("the value is larger than %d KiB, or too large for the server to send; name the nodes of its members instead", maxValue>>10), nil
	case !good(v.status):
		return nil, describe(v.status), nil
	case len(v.variant) == 0 || v.variant[0]&variantType == 0:
		return nil, "the node has no value", nil
	}
	const structureChanged = 0x8000
	if v.status&structureChanged != 0 || time.Now().After(t.expires) {
		t.reset()
	}
	var sessionErr error
	f := flattener{namespaces: t.session.namespaces, structure: func(encoding *ua.NodeID) (*dataType, error) {
		var found *dataType
		found, sessionErr = t.structure(ctx, encoding, node)
		return found, sessionErr
	}}
	samples, err = f.flatten(v.variant)
	if sessionErr != nil {
		t.reset() // it may hold half of a type
		return nil, "", sessionErr
	}
	if err != nil {
		if retry := time.Now().Add(typesRetry); retry.Before(t.expires) {
			t.expires = retry
		}
		return nil, err.Error(), nil
	}
	return samples, "", nil
}

// structure returns the type with an encoding ID, which was found in the value of variable.
func (t *typeCache) structure(ctx context.Context, encoding, variable *ua.NodeID) (*dataType, error) {
	if known := t.byEncoding[encoding.String()]; known != nil {
		return known, nil
	}
	if t.parts > maxTypeParts {
		return &dataType{err: errTooManyTypes}, nil
	}
	t.parts++
	typeID, err := t.typeOfEncoding(ctx, encoding, variable)
	if err != nil {
		return nil, err
	}
	found, err := t.defined(ctx, typeID, 0)
	if err != nil {
		return nil, err
	}
	if errors.Is(found.err, errUndescribed) {
		found, err = t.fromDictionary(ctx, encoding)
		if err != nil {
			return nil, err
		}
	}
	t.byEncoding[encoding.String()] = found
	return found, nil
}

// typeOfEncoding returns the DataType node that an encoding belongs to.
func (t *typeCache) typeOfEncoding(ctx context.Context, encoding, variable *ua.NodeID) (*ua.NodeID, error) {
	typeID, err := t.session.follow(ctx, encoding, id.HasEncoding, ua.BrowseDirectionInverse)
	if err != nil || typeID != nil {
		return typeID, err
	}
	// Small servers have no nodes for encodings. The variable's type may name this one.
	v, err := t.session.readAttribute(ctx, variable, ua.AttributeIDDataType)
	if err != nil {
		return nil, err
	}
	declared := v.scalar(ua.TypeIDNodeID).nodeID()
	d, err := t.readDefinition(ctx, declared)
	if err != nil {
		return nil, err
	}
	if d != nil && d.encoding.String() == encoding.String() {
		return declared, nil
	}
	return encoding, nil // some servers send the type's own ID
}

// A definition is a StructureDefinition.
type definition struct {
	encoding, base *ua.NodeID
	kind           uint32
	fields         []definedField
}

type definedField struct {
	name     string
	typeID   *ua.NodeID
	rank     int32
	optional bool // in the kinds with subtyped values: the field allows subtypes
}

// The kinds of structure, besides the plain one.
const (
	withOptionalFields = iota + 1
	union
	withSubtypedValues
	unionWithSubtypedValues
)

// readDefinition reads the attribute DataTypeDefinition of OPC UA 1.04. It returns nil if
// the server has none, or if it is not a structure's.
func (t *typeCache) readDefinition(ctx context.Context, typeID *ua.NodeID) (*definition, error) {
	v, err := t.session.readAttribute(ctx, typeID, ua.AttributeIDDataTypeDefinition)
	if err != nil {
		return nil, err
	}
	return decodeDefinition(v), nil
}

func decodeDefinition(v dataValue) *definition {
	x := v.scalar(ua.TypeIDExtensionObject).extension()
	if standardID(x.encoding) != id.StructureDefinition_Encoding_DefaultBinary {
		return nil
	}
	r := &reader{rest: x.body}
	d := &definition{encoding: r.nodeID(), base: r.nodeID(), kind: r.uint32()}
	r.array(plan.MaxPoints, func() {
		f := definedField{name: r.string()}
		r.localizedText() // its description
		f.typeID, f.rank = r.nodeID(), r.int32()
		r.dimensions() // the largest allowed
		r.uint32()     // the longest string allowed
		f.optional = r.byte() != 0
		d.fields = append(d.fields, f)
	})
	if r.err != nil || d.kind > unionWithSubtypedValues {
		return nil
	}
	return d
}

// defined returns a structure's type from its definition.
func (t *typeCache) defined(ctx context.Context, typeID *ua.NodeID, depth int) (*dataType, error) {
	key := "structure " + typeID.String()
	if known := t.byID[key]; known != nil {
		return known, nil
	}
	if depth > maxDepth {
		return &dataType{err: errTooDeep}, nil
	}
	d, err := t.readDefinition(ctx, typeID)
	if err != nil {
		return nil, err
	}
	result := &dataType{}
	t.byID[key] = result // before its fields, which may refer to it
	if d == nil {
		result.err = errUndescribed
		return result, nil
	}
	if err := t.inherit(ctx, d); err != nil {
		return nil, err
	}
	t.parts++
	for _, f := range d.fields {
		t.parts += 1 + (len(f.name)+len(f.typeID.String()))/bytesPerPart
	}
	if t.parts > maxTypeParts {
		result.err = errTooManyTypes
		return result, nil
	}
	result.union = d.kind == union || d.kind == unionWithSubtypedValues
	result.masked = d.kind == withOptionalFields
	bit := uint32(1)
	for _, f := range d.fields {
		of, err := t.fieldType(ctx, f.typeID, f.optional && d.kind >= withSubtypedValues, depth+1)
		if err != nil {
			return nil, err
		}
		x := field{name: f.name, of: of, dimensions: max(int(f.rank), 0)}
		if f.rank == 0 {
			x.dimensions = 1 // some servers write "one or more" for a list
		}
		if f.optional && result.masked {
			x.bit = bit
			bit <<= 1
		}
		result.fields = append(result.fields, x)
	}
	return result, nil
}

// inherit adds the fields of a structure's supertypes, which some servers leave out.
func (t *typeCache) inherit(ctx context.Context, d *definition) error {
	base := d.base
	for range maxDepth {
		if number := standardID(base); number == id.Structure || number == id.Union {
			return nil
		}
		parent, err := t.readDefinition(ctx, base)
		if err != nil || parent == nil {
			return err
		}
		if len(parent.fields) > 0 && !slices.ContainsFunc(d.fields, func(f definedField) bool { return f.name == parent.fields[0].name }) {
			d.fields = slices.Concat(parent.fields, d.fields)
		}
		base = parent.base
	}
	return nil
}

// fieldType returns how a field is encoded. A field that allows subtypes carries its own type.
func (t *typeCache) fieldType(ctx context.Context, typeID *ua.NodeID, subtypes bool, depth int) (*dataType, error) {
	key := fmt.Sprint("field ", subtypes, " ", typeID)
	if known := t.byID[key]; known != nil {
		return known, nil
	}
	builtin, err := t.builtinOf(ctx, typeID)
	if err != nil {
		return nil, err
	}
	result := &dataType{builtin: builtin}
	switch {
	case subtypes && builtin != ua.TypeIDExtensionObject:
		result.builtin = ua.TypeIDVariant
	case subtypes || standardID(typeID) == id.Structure:
	case builtin == ua.TypeIDExtensionObject || builtin == ua.TypeIDNull:
		abstract, err := t.session.readAttribute(ctx, typeID, ua.AttributeIDIsAbstract)
		if err != nil {
			return nil, err
		}
		if builtin == ua.TypeIDNull || abstract.scalar(ua.TypeIDBoolean).byte() == 0 {
			result, err = t.defined(ctx, typeID, depth)
			if err != nil {
				return nil, err
			}
		}
	}
	t.byID[key] = result
	return result, nil
}

// builtinOf follows a type's supertypes to the built-in type that encodes it. It returns
// TypeIDNull if the server does not show them.
func (t *typeCache) builtinOf(ctx context.Context, typeID *ua.NodeID) (ua.TypeID, error) {
	for range maxDepth {
		switch number := standardID(typeID); {
		case number >= id.Boolean && number <= id.DiagnosticInfo:
			return ua.TypeID(number), nil
		case number == id.Number || number == id.Integer || number == id.UInteger:
			return ua.TypeIDVariant, nil
		case number == id.Enumeration:
			return ua.TypeIDInt32, nil
		case number == id.Duration:
			return ua.TypeIDDouble, nil
		case number == id.UtcTime:
			return ua.TypeIDDateTime, nil
		}
		parent, err := t.session.follow(ctx, typeID, id.HasSubtype, ua.BrowseDirectionInverse)
		if err != nil || parent == nil {
			return ua.TypeIDNull, err
		}
		typeID = parent
	}
	return ua.TypeIDNull, nil
}
