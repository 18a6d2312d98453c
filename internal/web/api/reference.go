package api

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

//go:embed reference.html
var referenceText string

var referencePage = template.Must(template.New("reference").Parse(referenceText))

// maxDepth is how deep the fields of fields are shown; none lie deeper.
const maxDepth = 5

// A chapter is the operations on one kind of thing.
type chapter struct {
	Name       string
	Operations []operation
}

// An operation is one route as the page shows it.
type operation struct {
	ID, Method, Path, Summary string
	Open                      bool // it needs no caller
	Tables                    []table
}

// A table is what a request takes in one place, or what an answer has.
type table struct {
	Name   string
	Fields []field
}

type field struct {
	Name, Type, About string
	Required          bool
	Above             []struct{} // one for each field that it is in
}

// reference makes the page that people read of the document that programs read.
func reference(d *huma.OpenAPI) ([]byte, error) {
	byName := map[string]*chapter{}
	for path, item := range d.Paths {
		for _, o := range operations(item) {
			name := subject(path)
			if byName[name] == nil {
				byName[name] = &chapter{Name: name}
			}
			byName[name].Operations = append(byName[name].Operations, describe(d, o, path))
		}
	}
	chapters := slices.SortedFunc(maps.Values(byName), func(a, b *chapter) int { return cmp.Compare(a.Name, b.Name) })
	for _, c := range chapters {
		slices.SortFunc(c.Operations, func(a, b operation) int { return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Method, b.Method)) })
	}
	var page bytes.Buffer
	err := referencePage.Execute(&page, map[string]any{"Version": d.Info.Version, "Base": base, "Chapters": chapters})
	return page.Bytes(), err
}

// subject is what a path is about: the first word after the organisation.
func subject(path string) string {
	parts := strings.Split(strings.TrimPrefix(path, "/"), "/")
	if len(parts) > 2 && parts[0] == "orgs" {
		return parts[2]
	}
	return parts[0]
}

func describe(d *huma.OpenAPI, o *huma.Operation, path string) operation {
	out := operation{ID: o.OperationID, Method: o.Method, Path: path, Summary: o.Summary, Open: len(o.Security) == 0}
	parameters := table{Name: "Parameters"}
	for _, p := range o.Parameters {
		parameters.Fields = append(parameters.Fields, field{Name: p.Name, Type: p.In + ", " + typeOf(d, p.Schema), About: cmp.Or(p.Description, p.Schema.Description), Required: p.Required})
	}
	out.Tables = append(out.Tables, parameters)
	if o.RequestBody != nil {
		out.Tables = append(out.Tables, table{"Body", fields(d, o.RequestBody.Content["application/json"])})
	}
	for status, r := range o.Responses {
		if strings.HasPrefix(status, "2") {
			out.Tables = append(out.Tables, table{"Answer, " + status, fields(d, cmp.Or(r.Content["application/json"], r.Content[ndjson]))})
		}
	}
	return out
}

func fields(d *huma.OpenAPI, m *huma.MediaType) []field {
	if m == nil || m.Schema == nil {
		return nil
	}
	return inside(d, m.Schema, 0)
}

// inside lists the fields of an object, or of the objects in a list, with theirs.
func inside(d *huma.OpenAPI, s *huma.Schema, depth int) (all []field) {
	if s = resolve(d, s); s.Items != nil {
		s = resolve(d, s.Items)
	}
	if depth > maxDepth {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		p := s.Properties[name]
		all = append(all, field{Name: name, Type: typeOf(d, p), About: cmp.Or(p.Description, resolve(d, p).Description), Required: slices.Contains(s.Required, name), Above: make([]struct{}, depth)})
		all = append(all, inside(d, p, depth+1)...)
	}
	return all
}

func resolve(d *huma.OpenAPI, s *huma.Schema) *huma.Schema {
	if s.Ref != "" {
		return d.Components.Schemas.SchemaFromRef(s.Ref)
	}
	return s
}

// typeOf says what a value may be, in a few words.
func typeOf(d *huma.OpenAPI, s *huma.Schema) string {
	s = resolve(d, s)
	switch {
	case len(s.Enum) > 0:
		words := make([]string, len(s.Enum))
		for i, v := range s.Enum {
			words[i] = fmt.Sprint(v)
		}
		return strings.Join(words, " | ")
	case s.Items != nil:
		return "list of " + typeOf(d, s.Items)
	case s.Type == "string" && s.Format != "":
		return s.Format
	}
	return cmp.Or(s.Type, "any")
}

// read shows the page. It is the same for everybody, and names nobody's things.
func (s *server) read(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	_, page := s.documents()
	_, _ = w.Write(page)
}
