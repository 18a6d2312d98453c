package resource

import (
	"encoding/json"
	"maps"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// ParentField is added to each line of a nested part. It names what the line belongs to.
const ParentField = "of"

// An Object is a JSON object whose values keep their digits.
type Object map[string]json.RawMessage

// ObjectOf returns the fields of a plain struct or map.
func ObjectOf(value any) Object { return Object{}.With("value", value).Child("value") }

// Decode reads the fields into a struct.
func (o Object) Decode(into any) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// Set changes a field to a plain value.
func (o Object) Set(field string, value any) {
	o[field], _ = json.Marshal(value) // callers pass plain values
}

// Text returns a field's string, or its JSON if it is something else.
func (o Object) Text(field string) string {
	var text string
	if json.Unmarshal(o[field], &text) != nil {
		return string(o[field])
	}
	return text
}

// Time returns a field's time, or the zero time.
func (o Object) Time(field string) time.Time {
	t, _ := time.Parse(time.RFC3339, o.Text(field))
	return t
}

// Texts returns a field's strings. It returns none if the field is something else.
func (o Object) Texts(field string) []string {
	var all []string
	if json.Unmarshal(o[field], &all) != nil {
		return nil
	}
	return all
}

// Expired reports whether o has an expiry time, and that time has come.
func (o Object) Expired(now time.Time) bool { return o.Has("expires") && !o.Time("expires").After(now) }

// Is reports whether a field is true.
func (o Object) Is(field string) bool { return string(o[field]) == "true" }

// Has reports whether a field is there and not empty.
func (o Object) Has(field string) bool {
	return !slices.Contains([]string{"", "null", `""`, "{}", "[]"}, string(o[field]))
}

// Child returns the object in a field, or an empty one.
func (o Object) Child(field string) Object {
	var child Object
	if json.Unmarshal(o[field], &child) != nil || child == nil {
		return Object{}
	}
	return child
}

// List returns the objects in a field.
func (o Object) List(field string) (all []Object, err error) {
	err = json.Unmarshal(o[field], &all)
	return all, err
}

// With returns a copy with one more field.
func (o Object) With(field string, value any) Object {
	out := Object{}
	maps.Copy(out, o)
	out.Set(field, value)
	return out
}

// Only returns a copy with those of the fields that are there and not null.
func (o Object) Only(fields ...string) Object {
	out := Object{}
	for _, field := range fields {
		if value := o[field]; value != nil && string(value) != "null" {
			out[field] = value
		}
	}
	return out
}

// As returns the fields of o that a request of type T has.
func As[T any](o Object) Object {
	var fields []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fields = append(fields, name)
	}
	return o.Only(fields...)
}

var placeholder = regexp.MustCompile(`\{([\w.]+)\}`)

// Placeholders returns the fields that a template names.
func Placeholders(template string) (fields []string) {
	for _, match := range placeholder.FindAllStringSubmatch(template, -1) {
		fields = append(fields, match[1])
	}
	return fields
}

// fill replaces each {field} of a template with that field of o's parent, or else of o.
func (o Object) fill(template string, escape func(string) string) string {
	return placeholder.ReplaceAllStringFunc(template, func(match string) string {
		field := strings.Trim(match, "{}")
		if outer, inner, nested := strings.Cut(field, "."); nested {
			return escape(o.Child(outer).Text(inner))
		}
		if parent := o.Child(ParentField); parent.Has(field) {
			return escape(parent.Text(field))
		}
		return escape(o.Text(field))
	})
}

// Path fills the template of a path, which may have a query.
func (o Object) Path(template string) string {
	return o.fill(template, func(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") })
}

// Name fills the template of a name for people.
func (o Object) Name(template string) string {
	return o.fill(template, func(value string) string { return value })
}
