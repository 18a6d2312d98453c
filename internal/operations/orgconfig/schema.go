package orgconfig

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A schema is the part of JSON Schema that the API's requests use.
type schema struct {
	Ref         string             `json:"$ref,omitempty"`
	Type        typeName           `json:"type,omitempty"`
	Description string             `json:"description,omitempty"`
	Properties  map[string]*schema `json:"properties,omitempty"`
	Required    []string           `json:"required,omitempty"`
	Additional  json.RawMessage    `json:"additionalProperties,omitempty"`
	Items       *schema            `json:"items,omitempty"`
	AnyOf       []*schema          `json:"anyOf,omitempty"`
	Enum        []any              `json:"enum,omitempty"`
	Default     json.RawMessage    `json:"default,omitempty"`
	Pattern     string             `json:"pattern,omitempty"`
	Minimum     json.Number        `json:"minimum,omitempty"`
	Maximum     json.Number        `json:"maximum,omitempty"`
	MaxLength   json.Number        `json:"maxLength,omitempty"`
	MaxItems    json.Number        `json:"maxItems,omitempty"`
	ReadOnly    bool               `json:"readOnly,omitempty"`
	ZeroIsValue bool               `json:"x-zero-is-a-value,omitempty"`
}

// A typeName is a type of JSON Schema, or "" for any value.
type typeName string

const (
	anObject  typeName = "object"
	anArray   typeName = "array"
	aString   typeName = "string"
	aBoolean  typeName = "boolean"
	anInteger typeName = "integer"
	aNumber   typeName = "number"
)

// UnmarshalJSON takes the first of several types. The other is null.
func (t *typeName) UnmarshalJSON(text []byte) error {
	var several []string
	if json.Unmarshal(text, &several) == nil && len(several) > 0 {
		*t = typeName(several[0])
		return nil
	}
	return json.Unmarshal(text, (*string)(t))
}

var zeros = map[typeName]string{anObject: "{}", anArray: "[]", aString: `""`, aBoolean: "false", anInteger: "0", aNumber: "0", "": "null"}

func (s *schema) zero() json.RawMessage { return json.RawMessage(zeros[s.Type]) }

// isEmpty reports whether a value means the same as no value.
func (s *schema) isEmpty(value json.RawMessage) bool {
	return string(value) == "null" || !s.ZeroIsValue && bytes.Equal(value, s.zero())
}

// resolve returns a copy without references and read-only fields.
func (s *schema) resolve(named map[string]*schema) *schema {
	if s == nil {
		return nil
	}
	if s.Ref != "" {
		target := named[path.Base(s.Ref)].resolve(named)
		target.Description = cmp.Or(s.Description, target.Description)
		return target
	}
	out := *s
	out.Items = s.Items.resolve(named)
	out.Properties = map[string]*schema{}
	for name, field := range s.Properties {
		if !field.ReadOnly {
			out.Properties[name] = field.resolve(named)
		}
	}
	return &out
}

// canonical returns a value with sorted keys, and without the optional fields that are empty.
func (s *schema) canonical(value json.RawMessage) json.RawMessage {
	var list []json.RawMessage
	var fields resource.Object
	var text string
	switch {
	case s.Type == anArray && json.Unmarshal(value, &list) == nil:
		for i := range list {
			list[i] = s.Items.canonical(list[i])
		}
		return encode(list)
	case s.Type == anObject && json.Unmarshal(value, &fields) == nil:
		for name, field := range s.Properties {
			if fields[name] == nil {
				continue
			}
			fields[name] = field.canonical(fields[name])
			if field.isEmpty(fields[name]) && field.Type != anObject && !slices.Contains(s.Required, name) {
				delete(fields, name)
			}
		}
		return encode(fields)
	case s.Type == aString && json.Unmarshal(value, &text) == nil:
		return encode(text)
	}
	return encode(value)
}

// encode returns the JSON of a plain value.
func encode(value any) json.RawMessage {
	text, _ := json.Marshal(value) // callers pass plain values
	return text
}

// equal compares canonical objects.
func equal(a, b resource.Object) bool {
	return maps.EqualFunc(a, b, func(x, y json.RawMessage) bool { return bytes.Equal(x, y) })
}
