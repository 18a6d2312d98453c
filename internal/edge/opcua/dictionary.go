package opcua

import (
	"bytes"
	"context"
	"encoding/xml"
	"io"
	"strconv"
	"strings"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

// A dictionary is the XML file in which servers before OPC UA 1.04 describe their
// structures.
type dictionary struct {
	target     string            // the namespace of its own types
	prefixes   map[string]string // namespaces by prefix
	structures map[string][]dictionaryField
	types      map[string]*dataType // its enumerations, and the structures that have been used
}

type dictionaryField struct {
	name        string
	typeName    string
	length      int
	lengthField string
	switchField string
	switchValue string
}

const (
	binarySchema      = "http://opcfoundation.org/BinarySchema/"
	standardNamespace = "http://opcfoundation.org/UA/"
)

var dictionaryBuiltins = map[string]ua.TypeID{
	"Boolean": ua.TypeIDBoolean, "SByte": ua.TypeIDSByte, "Byte": ua.TypeIDByte, "Char": ua.TypeIDByte,
	"Int16": ua.TypeIDInt16, "UInt16": ua.TypeIDUint16, "Int32": ua.TypeIDInt32, "UInt32": ua.TypeIDUint32,
	"Int64": ua.TypeIDInt64, "UInt64": ua.TypeIDUint64, "Float": ua.TypeIDFloat, "Double": ua.TypeIDDouble,
	"String": ua.TypeIDString, "CharArray": ua.TypeIDString, "DateTime": ua.TypeIDDateTime, "Guid": ua.TypeIDGUID,
	"ByteString": ua.TypeIDByteString, "XmlElement": ua.TypeIDXMLElement, "NodeId": ua.TypeIDNodeID,
	"ExpandedNodeId": ua.TypeIDExpandedNodeID, "StatusCode": ua.TypeIDStatusCode,
	"QualifiedName": ua.TypeIDQualifiedName, "LocalizedText": ua.TypeIDLocalizedText,
	"ExtensionObject": ua.TypeIDExtensionObject, "DataValue": ua.TypeIDDataValue, "Variant": ua.TypeIDVariant,
	"DiagnosticInfo": ua.TypeIDDiagnosticInfo,
}

// fromDictionary returns the type with an encoding ID from the dictionary that describes it.
func (t *typeCache) fromDictionary(ctx context.Context, encoding *ua.NodeID) (*dataType, error) {
	undescribed := &dataType{err: errUndescribed}
	description, err := t.session.follow(ctx, encoding, id.HasDescription, ua.BrowseDirectionForward)
	if err != nil || description == nil {
		return undescribed, err
	}
	name, err := t.session.readAttribute(ctx, description, ua.AttributeIDValue)
	if err != nil {
		return nil, err
	}
	node, err := t.session.follow(ctx, description, id.HasComponent, ua.BrowseDirectionInverse)
	if err != nil || node == nil {
		return undescribed, err
	}
	d := t.dictionaries[node.String()]
	if d == nil {
		file, err := t.session.readAttribute(ctx, node, ua.AttributeIDValue)
		if err != nil {
			return nil, err
		}
		var parts int
		d, parts = parseDictionary(file.scalar(ua.TypeIDByteString).bytes(), maxTypeParts-t.parts)
		t.dictionaries[node.String()] = d
		t.parts += parts + len(file.variant)/bytesPerPart
	}
	return d.structure(name.scalar(ua.TypeIDString).string(), 0), nil
}

// parseDictionary keeps up to room types and fields, and says how many it kept. The types
// from a mistake in the file onwards stay undescribed.
func parseDictionary(file []byte, room int) (d *dictionary, parts int) {
	d = &dictionary{prefixes: map[string]string{}, structures: map[string][]dictionaryField{}, types: map[string]*dataType{}}
	in := xml.NewDecoder(bytes.NewReader(file))
	in.CharsetReader = func(_ string, input io.Reader) (io.Reader, error) { return input, nil } // names are ASCII or UTF-8
	var name string
	var fields []dictionaryField
	for parts < room {
		token, err := in.RawToken()
		if err != nil {
			break
		}
		if end, ok := token.(xml.EndElement); ok && end.Name.Local == "StructuredType" {
			d.structures[name] = fields
		}
		element, ok := token.(xml.StartElement)
		if !ok {
			continue
		}
		switch element.Name.Local {
		case "TypeDictionary":
			d.readNamespaces(element)
		case "StructuredType":
			name, fields = attribute(element, "Name"), nil
			parts++
		case "Field":
			fields = append(fields, parseField(element))
			parts++
		case "EnumeratedType":
			sizes := map[string]ua.TypeID{"8": ua.TypeIDByte, "16": ua.TypeIDUint16, "32": ua.TypeIDInt32, "64": ua.TypeIDUint64}
			if builtin, ok := sizes[attribute(element, "LengthInBits")]; ok {
				d.types[attribute(element, "Name")] = &dataType{builtin: builtin}
			}
			parts++
		}
	}
	return d, parts
}

func (d *dictionary) readNamespaces(root xml.StartElement) {
	d.target = attribute(root, "TargetNamespace")
	d.prefixes[""] = d.target
	for _, a := range root.Attr {
		if a.Name.Space == "xmlns" {
			d.prefixes[a.Name.Local] = a.Value
		}
	}
}

func attribute(element xml.StartElement, name string) string {
	for _, a := range element.Attr {
		if a.Name.Local == name && a.Name.Space == "" {
			return a.Value
		}
	}
	return ""
}

func parseField(element xml.StartElement) dictionaryField {
	length, _ := strconv.Atoi(attribute(element, "Length")) // 0 if it has none
	return dictionaryField{
		name: attribute(element, "Name"), typeName: attribute(element, "TypeName"), length: length,
		lengthField: attribute(element, "LengthField"),
		switchField: attribute(element, "SwitchField"), switchValue: attribute(element, "SwitchValue"),
	}
}

// named returns the type that a field names, as in "opc:Int32".
func (d *dictionary) named(qualified string, depth int) *dataType {
	prefix, name, ok := strings.Cut(qualified, ":")
	if !ok {
		prefix, name = "", qualified
	}
	namespace := d.prefixes[prefix]
	if builtin, ok := dictionaryBuiltins[name]; ok && (namespace == binarySchema || namespace == standardNamespace) {
		return &dataType{builtin: builtin}
	}
	if namespace != d.target {
		return &dataType{err: errUndescribed}
	}
	return d.structure(name, depth)
}

// structure converts one of the dictionary's own types. A dictionary can describe any layout,
// but only those that OPC UA's own encoding produces are accepted.
func (d *dictionary) structure(name string, depth int) *dataType {
	if known := d.types[name]; known != nil {
		return known
	}
	fields, ok := d.structures[name]
	if !ok {
		return &dataType{err: errUndescribed}
	}
	if depth > maxDepth {
		return &dataType{err: errTooDeep}
	}
	result := &dataType{}
	d.types[name] = result // before its fields, which may refer to it
	bits, fields := leadingBits(fields)
	result.masked = len(bits) > 0
	if !result.masked && len(fields) > 1 && fields[1].switchField == fields[0].name {
		result.union, fields = true, fields[1:]
	}
	for i, f := range fields {
		if i+1 < len(fields) && fields[i+1].lengthField == f.name {
			continue // the length of the array that follows
		}
		x := field{name: f.name, of: d.named(f.typeName, depth+1), bit: bits[f.switchField]}
		supported := f.length == 0
		if f.lengthField != "" {
			x.dimensions = 1
			supported = supported && i > 0 && fields[i-1].name == f.lengthField && strings.HasSuffix(fields[i-1].typeName, "Int32")
		}
		if result.union {
			supported = supported && f.switchValue == strconv.Itoa(len(result.fields)+1)
		} else if f.switchField != "" {
			supported = supported && x.bit != 0 && (f.switchValue == "" || f.switchValue == "1")
		}
		if !supported {
			result.err = errUndescribed
		}
		result.fields = append(result.fields, x)
	}
	return result
}

// leadingBits splits off the mask that says which optional fields are present. Unless the
// bits fill 32, it leaves them among the fields, where they make the type undescribed.
func leadingBits(fields []dictionaryField) (bits map[string]uint32, rest []dictionaryField) {
	bits = map[string]uint32{}
	position := 0
	for i, f := range fields {
		if !strings.HasSuffix(f.typeName, ":Bit") || f.length > 32 || position > 32 {
			break
		}
		bits[f.name] = 1 << position
		position += max(f.length, 1)
		if position == 32 {
			return bits, fields[i+1:]
		}
	}
	return nil, fields
}
