package orgconfig

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A kind is a section together with its description in the OpenAPI document.
type kind struct {
	resource.Section
	parent   *kind
	children []*kind
	inline   bool    // the parent's answer has it as a field, and so has the request that creates the parent
	schema   *schema // of one item, without its children

	create, update operation
	getByName      bool // one item can be read without the list, and has no id besides its name
	hasDelete      bool
}

// An operation is a request with a body.
type operation struct {
	method string // "": there is none
	path   string // with * for the item
	body   *schema
}

// openAPI is the part of the API's document that this package reads.
type openAPI struct {
	Paths      map[string]map[string]resource.Object `json:"paths"`
	Components struct {
		Schemas map[string]*schema `json:"schemas"`
	} `json:"components"`
}

// route returns the operations at a path below an organisation, in which * is any parameter.
func (d *openAPI) route(below string) (found map[string]resource.Object) {
	for full, operations := range d.Paths {
		pattern := resource.RoutePath(full)
		if pattern == "org"+below {
			return operations
		}
		if matches, _ := path.Match(pattern, "org"+below); matches { // the section gives a parameter a value
			found = operations
		}
	}
	return found
}

func (d *openAPI) operation(method, path string) operation {
	found := d.route(path)[strings.ToLower(method)]
	if found == nil {
		return operation{}
	}
	return operation{method, path, d.schemaOf(found.Child("requestBody"))}
}

// schemaOf returns the schema of a request's or an answer's body.
func (d *openAPI) schemaOf(body resource.Object) *schema {
	var s schema
	_ = body.Child("content").Child("application/json").Child("schema").Decode(&s) // the document is our own
	return s.resolve(d.Components.Schemas)
}

// newKinds returns the sections at the top of a file, each after those that it may refer to.
func newKinds(sections []resource.Section, document []byte) ([]*kind, error) {
	var api openAPI
	if err := json.Unmarshal(document, &api); err != nil {
		return nil, fmt.Errorf("read the OpenAPI document: %w", err)
	}
	var top []*kind
	for _, section := range sections {
		k := &kind{Section: section, parent: kindNamed(top, section.Parent)}
		if err := k.describe(&api); err != nil {
			return nil, err
		}
		if k.parent == nil {
			top = append(top, k)
			continue
		}
		k.inline = k.parent.schema.Properties[k.Name] != nil
		delete(k.parent.schema.Properties, k.Name)
		k.parent.children = append(k.parent.children, k)
	}
	slices.SortStableFunc(top, func(a, b *kind) int { return cmp.Compare(a.Phase, b.Phase) })
	return top, nil
}

func (k *kind) describe(api *openAPI) error {
	item := k.path("*")
	k.update = cmp.Or(api.operation(http.MethodPut, item), api.operation(http.MethodPatch, item), api.operation(http.MethodPost, item+"/change"))
	k.create = cmp.Or(api.operation(http.MethodPost, k.Path), k.update)
	if k.Key == "" {
		k.create = k.update
	}
	get := api.route(item)["get"]
	answer := api.schemaOf(get.Child("responses").Child("200"))
	k.getByName = get != nil && (k.ByName || k.Key == "id" || answer.Properties["id"] == nil)
	k.hasDelete = api.route(item)["delete"] != nil
	if k.Identify != nil {
		k.update.body = &schema{} // no field can change
	} else if k.update.method == "" {
		return fmt.Errorf("section %s: the API cannot change %s", k.Name, item)
	}
	for name, about := range k.Fields {
		k.update.body.Properties[name] = &schema{Description: about}
	}

	for name := range strings.FieldsSeq(k.JSON) {
		k.create.body.Properties[name].Type = aString
	}

	k.schema = closedObject(maps.Clone(k.create.body.Properties), slices.Clone(k.create.body.Required)...)
	maps.DeleteFunc(k.schema.Properties, func(name string, _ *schema) bool {
		return listed(k.Omit, name) || k.Value != "" && name != k.Value
	})
	if k.Key != "" && k.schema.Properties[k.Key] == nil { // the request has it in its path
		k.schema.Properties[k.Key] = &schema{Type: aString}
		k.schema.Required = slices.Insert(k.schema.Required, 0, k.Key)
	}
	return nil
}

func kindNamed(kinds []*kind, name string) *kind {
	for _, k := range kinds {
		if k.Name == name {
			return k
		}
	}
	return nil
}

// listed reports whether a space-separated list contains a word.
func listed(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

// path returns the route of one item. id is that of the item or of its parent, escaped.
func (k *kind) path(id string) string {
	switch {
	case k.parent != nil:
		return k.parent.path(id) + k.Path
	case k.Key != "":
		return k.Path + "/" + id
	}
	return k.Path
}

// fullName returns a name such as types or types.mapping.
func (k *kind) fullName() string { return strings.TrimPrefix(k.Parent+"."+k.Name, ".") }

// nameOf returns the name of an item.
func (k *kind) nameOf(fields resource.Object) string {
	if k.Identify != nil {
		return k.Identify(fields)
	}
	return fields.Text(k.Key)
}

// needs is Section.Needs for any kind.
func (k *kind) needs(fields resource.Object) []string {
	if k.Needs == nil {
		return nil
	}
	return k.Needs(fields)
}

// title names an item for people.
func (k *kind) title(name string) string {
	switch {
	case k.parent != nil:
		return k.Name + " of " + k.parent.title(name)
	case k.Key != "":
		return fmt.Sprintf("%s %.100q", k.Noun, name)
	}
	return k.Name
}

func (k *kind) defaults() resource.Object {
	defaults := resource.Object{}
	for name, field := range k.schema.Properties {
		if field.Default != nil {
			defaults[name] = field.Default
		}
	}
	maps.Copy(defaults, k.Defaults)
	return defaults
}

// required returns the fields that a file must have.
func (k *kind) required() []string {
	defaults := k.defaults()
	return slices.DeleteFunc(slices.Clone(k.schema.Required), func(name string) bool { return defaults[name] != nil })
}

// canonical returns the fields of an item in the form in which they are compared and dumped.
func (k *kind) canonical(given resource.Object) resource.Object {
	fields := resource.Object{}
	for name, value := range given {
		field := k.schema.Properties[name]
		switch {
		case field == nil:
		case listed(k.Unordered, name):
			fields.Set(name, slices.Compact(slices.Sorted(slices.Values(given.Texts(name)))))
		case listed(k.JSON, name):
			fields.Set(name, compactJSON(given.Text(name)))
		default:
			fields[name] = field.canonical(value)
		}
	}
	if k.Normalise != nil {
		k.Normalise(fields)
	}
	defaults := k.defaults()
	maps.DeleteFunc(fields, func(name string, value json.RawMessage) bool {
		if defaults[name] != nil && fields.Has(name) {
			return bytes.Equal(value, defaults[name])
		}
		return !fields.Has(name) || k.schema.Properties[name].isEmpty(value)
	})
	return fields
}
