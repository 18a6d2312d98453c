package decoder

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// IsText reports whether the decoder declares a field of its JSON to be a text. The path is as in the name of a channel: a.b[0].c.
func (d *Decoder) IsText(path string) bool {
	f, err := d.compiled()
	return err == nil && f.isText(path)
}

func (all layouts) isText(path string) bool {
	return slices.ContainsFunc(all, func(l layout) bool {
		return slices.ContainsFunc(l.fields, func(f field) bool {
			return f.name == path && (f.kind == textField || f.kind == terminatedField || f.kind == hexField)
		})
	})
}

func (p protobuf) isText(path string) bool {
	message, names := p.message, strings.Split(path, ".")
	for len(names) > 0 {
		name, _, _ := strings.Cut(names[0], "[")
		f := message.Fields().ByName(protoreflect.Name(name))
		if f == nil {
			return false
		}
		names = names[1:]
		if f.IsMap() {
			f, names = f.MapValue(), names[min(len(names), 1):]
		}
		if f.Message() == nil {
			return f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
		}
		message = f.Message()
		if message.FullName().Parent() == "google.protobuf" {
			return slices.Contains([]protoreflect.Name{"StringValue", "BytesValue", "Struct", "Value", "ListValue"}, message.Name())
		}
	}
	return false
}

// SignedBits returns the width of a layout's signed integer, and 0 for another of its fields. It reports whether there is such a field.
func (d *Decoder) SignedBits(path string) (bits int, known bool) {
	f, _ := d.compiled() // without a format, it has none
	all, _ := f.(layouts)
	for _, l := range all {
		for _, f := range l.fields {
			if f.name == path && f.kind == signedField {
				return f.bits, true
			}
			known = known || f.name == path
		}
	}
	return 0, known
}
