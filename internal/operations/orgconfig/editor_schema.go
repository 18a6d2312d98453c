package orgconfig

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// EditorSchema returns the JSON Schema of a configuration file.
func (s *Service) EditorSchema(ctx context.Context, a iam.Actor, org auth.OrgID) (json.RawMessage, error) {
	if _, err := s.open(ctx, a, org); err != nil {
		return nil, err
	}
	file := closedObject(map[string]*schema{
		nameKey: {Type: aString, Description: "Tells these files from those of other teams. --prune deletes only what was applied under the same name."},
		orgKey:  {Type: aString, Description: "The id or the name of the only organisation that this file may be applied to."},
	})
	for _, k := range s.kinds {
		file.Properties[k.Name] = k.editorSchema()
	}
	root := resource.ObjectOf(file)
	root.Set("$schema", "http://json-schema.org/draft-07/schema#")
	root.Set("title", "KeepMQ configuration")
	root.Set("patternProperties", map[string]bool{`^x-|^\$schema$`: true})
	return encode(root), nil
}

func closedObject(fields map[string]*schema, required ...string) *schema {
	return &schema{Type: anObject, Properties: fields, Required: required, Additional: encode(false)}
}

var referenceSchemas = []*schema{
	closedObject(map[string]*schema{fromEnv: {Type: aString, Description: "An environment variable with the value."}}, fromEnv),
	closedObject(map[string]*schema{fromFile: {Type: aString, Description: "A file with the value, relative to this one."}}, fromFile),
}

// withReferences returns a schema that also takes a reference wherever readValue does.
func withReferences(s schema) *schema {
	takesOne := s.takesReference()
	if s.Items != nil {
		s.Items = withReferences(*s.Items)
	}
	s.Properties = maps.Clone(s.Properties)
	for name, field := range s.Properties {
		s.Properties[name] = withReferences(*field)
	}
	if !takesOne {
		return &s
	}
	return &schema{Description: s.Description, AnyOf: append([]*schema{&s}, referenceSchemas...)}
}

func (k *kind) editorSchema() *schema {
	item := closedObject(map[string]*schema{}, k.required()...)
	defaults := k.defaults()
	for name, field := range k.schema.Properties {
		plain := *field
		plain.Default = defaults[name]
		item.Properties[name] = &plain
		if name == k.Key {
			continue
		}
		if field.Type != aString {
			item.Properties[name] = withReferences(plain)
			continue
		}
		forms := slices.Clone(referenceSchemas)
		if !listed(k.Secrets, name) {
			forms = append(forms, &plain)
		}
		if listed(k.JSON, name) {
			forms = append(forms, &schema{Type: anObject})
		}
		item.Properties[name] = &schema{Description: field.Description, AnyOf: forms}
	}
	if k.Renamable {
		item.Properties[renamedKey] = &schema{Type: aString, Description: "Its former name, so that it is renamed rather than replaced."}
	}
	for _, child := range k.children {
		item.Properties[child.Name] = child.editorSchema()
	}
	switch {
	case k.Key != "":
		return &schema{Type: anArray, Items: item}
	case k.Value != "":
		return item.Properties[k.Value]
	}
	return item
}
