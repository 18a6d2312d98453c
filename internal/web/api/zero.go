package api

import (
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// markZeros adds "x-zero-is-a-value" to each optional field whose 0, false or "" differs from its absence,
// which is to say the pointers. A client must be able to send both.
func markZeros(schemas huma.Registry) {
	for name, schema := range schemas.Map() {
		t := schemas.TypeFromRef("#/components/schemas/" + name)
		if t == nil || t.Kind() != reflect.Struct {
			continue
		}
		for _, field := range reflect.VisibleFields(t) {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			p := schema.Properties[key]
			if p == nil || field.Type.Kind() != reflect.Pointer || field.Type.Elem().Kind() == reflect.Struct {
				continue
			}
			if p.Extensions == nil {
				p.Extensions = map[string]any{}
			}
			p.Extensions["x-zero-is-a-value"] = true
		}
	}
}
