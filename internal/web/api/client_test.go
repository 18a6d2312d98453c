package api_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"go/format"
	"go/token"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var writeClient = flag.Bool("write-client", false, "write the operations and types of package client")

const clientHead = "// Code generated from the API's document by: go test ./internal/web/api -run TestClient -write-client; DO NOT EDIT.\n\npackage client\n\n"

// Whatever the Go client asks for, and every field of its types, is in the document. It
// may lack what is newer than it: -write-client adds that.
func TestClient(t *testing.T) {
	f := start(t)
	g := clientGenerator{t: t, changes: map[string]bool{}}
	f.ask(t, anonymous, "GET", "/api/v1/openapi.json", nil).is(t, 200).into(t, &g.doc)
	for name, text := range map[string]string{"operations.go": g.operations(), "types.go": g.types()} {
		made, err := format.Source([]byte(clientHead + text))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		path := "../../../client/" + name
		if *writeClient {
			must(t, os.WriteFile(path, made, 0o644))
		}
		there, err := os.ReadFile(path)
		must(t, err)
		documented := said(made)
		for line := range said(there) {
			if !documented[line] {
				t.Errorf("client/%s has what the document has not: %s\nwrite it again with: go test ./internal/web/api -run TestClient -write-client", name, line)
			}
		}
	}
}

// said returns what a file of the client relies on: requests without their parameters,
// and the fields of types.
func said(file []byte) map[string]bool {
	all, in := map[string]bool{}, ""
	for line := range strings.Lines(string(file)) {
		line, _, _ = strings.Cut(line, " // ")
		words := strings.Fields(line)
		switch {
		case strings.Contains(line, "c.Do(") || strings.Contains(line, "c.Open("):
			all[strings.Join(strings.Fields(strings.Replace(line, `+"?"+v.Encode()`, "", 1)), " ")] = true
		case len(words) > 1 && words[0] == "type":
			in = words[1]
		case len(words) == 3 && strings.HasPrefix(words[2], "`json:"):
			all[in+"."+strings.Join(words, " ")] = true
		}
	}
	return all
}

// A clientSchema is what the client has to know of a type.
type clientSchema struct {
	Ref                  string `json:"$ref"`
	Type                 any
	Format               string
	ContentEncoding      string `json:"contentEncoding"`
	Description          string
	Properties           map[string]*clientSchema
	Required             []string
	Items                *clientSchema
	AdditionalProperties json.RawMessage
}

type clientOperation struct {
	OperationID string
	Summary     string
	Parameters  []struct {
		Name, In, Description string
		Schema                *clientSchema
	}
	RequestBody *struct {
		Content map[string]struct{ Schema *clientSchema }
	}
	Responses map[string]struct {
		Content map[string]struct{ Schema *clientSchema }
	}
}

type clientGenerator struct {
	t   *testing.T
	doc struct {
		Paths      map[string]map[string]clientOperation
		Components struct{ Schemas map[string]*clientSchema }
	}
	changes map[string]bool // types of changes, in which what is absent stays as it is
}

// camel makes a Go name of words: "create-org" becomes CreateOrg.
func camel(s string) string {
	var all strings.Builder
	for _, w := range strings.FieldsFunc(s, func(c rune) bool { return c == '-' || c == '_' || c == '.' || c == ' ' }) {
		switch w {
		case "id", "aws", "ca", "url", "qos", "ip", "jwks", "csr", "sha256", "tls":
			all.WriteString(strings.ToUpper(w))
		default:
			all.WriteString(strings.ToUpper(w[:1]) + w[1:])
		}
	}
	return all.String()
}

// typeOf returns the Go type of a schema. In a change, what is single is a pointer.
func (g *clientGenerator) typeOf(s *clientSchema, pointer bool) string {
	star := ""
	if pointer {
		star = "*"
	}
	if s == nil {
		return "any"
	}
	if s.Ref != "" {
		return star + camel(strings.TrimPrefix(s.Ref, "#/components/schemas/"))
	}
	kind, _ := s.Type.(string)
	if either, ok := s.Type.([]any); ok { // such as a string or null
		kind = fmt.Sprint(either[0])
		if kind != "array" {
			star = "*"
		}
	}
	switch {
	case s.Format == "json": // any would round its numbers
		return "json.RawMessage"
	case kind == "string" && s.Format == "date-time":
		return star + "time.Time"
	case kind == "string" && s.ContentEncoding == "base64":
		return "[]byte"
	case kind == "string":
		return star + "string"
	case kind == "integer":
		return star + "int64"
	case kind == "number":
		return star + "float64"
	case kind == "boolean":
		return star + "bool"
	case kind == "array":
		return "[]" + g.typeOf(s.Items, false)
	case kind == "object" && len(s.AdditionalProperties) > 0 && s.AdditionalProperties[0] == '{':
		var of clientSchema
		if err := json.Unmarshal(s.AdditionalProperties, &of); err != nil {
			g.t.Fatal(err)
		}
		return "map[string]" + g.typeOf(&of, false)
	}
	return "any"
}

// parameter returns the name of a parameter in Go.
func parameterName(s string) string {
	name := camel(s)
	name = strings.ToLower(name[:1]) + name[1:]
	switch name {
	case "type":
		return "typ"
	case "iD":
		return "id"
	}
	if token.IsKeyword(name) {
		name += "ID"
	}
	return name
}

func (g *clientGenerator) operations() string {
	type route struct {
		method, path string
		clientOperation
	}
	var all []route
	for path, item := range g.doc.Paths {
		for method, o := range item {
			all = append(all, route{strings.ToUpper(method), path, o})
		}
	}
	slices.SortFunc(all, func(a, b route) int { return cmp.Compare(a.OperationID, b.OperationID) })
	var b strings.Builder
	for _, o := range all {
		g.operation(&b, o.method, o.path, o.clientOperation)
	}
	imports := ""
	for name, use := range map[string]string{"context": "context.", "io": "io.", "net/url": "url.", "strconv": "strconv.", "time": "time."} {
		if strings.Contains(b.String(), use) {
			imports += fmt.Sprintf("%q\n", name)
		}
	}
	return "import (\n" + imports + ")\n" + b.String()
}

func (g *clientGenerator) operation(b *strings.Builder, method, path string, o clientOperation) {
	name, args, query := camel(o.OperationID), "ctx context.Context", ""
	at := `"` + path + `"`
	var fields strings.Builder
	for _, part := range strings.Split(path, "/") {
		if p, ok := strings.CutPrefix(part, "{"); ok {
			p = strings.TrimSuffix(p, "}")
			args += ", " + parameterName(p) + " string"
			at = strings.Replace(at, "{"+p+"}", `"+url.PathEscape(`+parameterName(p)+`)+"`, 1)
		}
	}
	at = strings.TrimSuffix(at, `+""`)
	for _, p := range o.Parameters {
		if p.In != "query" {
			continue
		}
		f, typ := "q."+camel(p.Name), g.typeOf(p.Schema, false)
		fmt.Fprintf(&fields, "%s %s // %s\n", camel(p.Name), typ, cmp.Or(p.Description, p.Schema.Description))
		switch typ {
		case "string":
			query += fmt.Sprintf("if %s != \"\" {\nv.Set(%q, %s)\n}\n", f, p.Name, f)
		case "int64":
			query += fmt.Sprintf("if %s != 0 {\nv.Set(%q, strconv.FormatInt(%s, 10))\n}\n", f, p.Name, f)
		case "bool":
			query += fmt.Sprintf("if %s {\nv.Set(%q, \"true\")\n}\n", f, p.Name)
		case "time.Time":
			query += fmt.Sprintf("if !%s.IsZero() {\nv.Set(%q, %s.Format(time.RFC3339Nano))\n}\n", f, p.Name, f)
		case "[]int64", "[]string":
			query += fmt.Sprintf("if len(%s) > 0 {\nv.Set(%q, list(%s))\n}\n", f, p.Name, f)
		default:
			g.t.Fatalf("%s: parameter %s has the type %s", o.OperationID, p.Name, typ)
		}
	}
	if query != "" {
		fmt.Fprintf(b, "\n// %sQuery chooses what %s does; what is empty is left out.\ntype %sQuery struct {\n%s}\n", name, name, name, fields.String())
		args += ", q " + name + "Query"
		query = "v := url.Values{}\n" + query
		at += ` + "?" + v.Encode()`
	}
	in := "nil"
	if o.RequestBody != nil {
		s := o.RequestBody.Content["application/json"].Schema
		if method == "PATCH" {
			g.change(s)
		}
		args += ", in " + g.typeOf(s, false)
		in = "in"
	}
	summary := strings.ToLower(o.Summary[:1]) + o.Summary[1:]
	fmt.Fprintf(b, "\n// %s: %s.\nfunc (c *Client) %s(%s) ", name, summary, name, args)
	for status, r := range o.Responses {
		if status[0] != '2' {
			continue
		}
		switch s := r.Content["application/json"].Schema; {
		case s != nil:
			typ := g.typeOf(s, false)
			fmt.Fprintf(b, "(out %s, err error) {\n%serr = c.Do(ctx, %q, %s, %s, &out)\nreturn out, err\n}\n", typ, query, method, at, in)
		case status == "204":
			fmt.Fprintf(b, "error {\n%sreturn c.Do(ctx, %q, %s, %s, nil)\n}\n", query, method, at, in)
		default:
			fmt.Fprintf(b, "(io.ReadCloser, error) {\n%sreturn c.Open(ctx, %q, %s)\n}\n", query, method, at)
		}
	}
}

// change notes that s, and what is in it, says what changes.
func (g *clientGenerator) change(s *clientSchema) {
	name := strings.TrimPrefix(s.Ref, "#/components/schemas/")
	if s.Ref == "" || g.changes[name] {
		return
	}
	g.changes[name] = true
	for _, p := range g.doc.Components.Schemas[name].Properties {
		g.change(p)
	}
}

func (g *clientGenerator) types() string {
	var b strings.Builder
	b.WriteString("import (\n\"encoding/json\"\n\"time\"\n)\n")
	for _, name := range slices.Sorted(maps.Keys(g.doc.Components.Schemas)) {
		s := g.doc.Components.Schemas[name]
		if name == "ErrorModel" || name == "ErrorDetail" {
			continue // it is Error
		}
		fmt.Fprintf(&b, "\n// %s is as the API has it.", camel(name))
		if s.Description != "" {
			b.WriteString(" " + s.Description)
		}
		if len(s.Properties) == 0 {
			fmt.Fprintf(&b, "\ntype %s %s\n", camel(name), g.typeOf(s, false))
			continue
		}
		fmt.Fprintf(&b, "\ntype %s struct {\n", camel(name))
		for _, field := range slices.Sorted(maps.Keys(s.Properties)) {
			p, tag := s.Properties[field], field
			required := slices.Contains(s.Required, field)
			if !required {
				tag += ",omitzero"
			}
			fmt.Fprintf(&b, "%s %s `json:%q`", camel(field), g.typeOf(p, !required && g.changes[name]), tag)
			if p.Description != "" {
				b.WriteString(" // " + strings.ReplaceAll(p.Description, "\n", " "))
			}
			b.WriteString("\n")
		}
		b.WriteString("}\n")
	}
	return b.String()
}
