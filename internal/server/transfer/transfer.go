// Package transfer exports an organisation as a zip file in open formats, and imports such a file.
//
// Both directions use the REST API. So an export has the documented shapes and no secret that the
// API would not show, and an import is checked and audited like any other change. An export is not a
// snapshot: what changes while it runs may be in it or not.
//
// The exceptions are what only Watson's API shows (direct.go) and, on request, the hashes of secrets (envelope.go).
//
// An import gives nobody more than they had. The organisation is disabled until every restriction is in place.
package transfer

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

// format is the version of the files' layout. New files and fields do not change it.
const format = 1

// The files that are not parts.
const (
	manifestFile   = "manifest.json"
	readingsFile   = "readings.csv"
	aggregatesFile = "aggregates.csv"
	auditFile      = "audit.jsonl"
)

// A Manifest describes an export.
type Manifest struct {
	Format  int            `json:"keepmq_export"`
	Org     string         `json:"org"`
	Created time.Time      `json:"created"`
	Lines   map[string]int `json:"lines"` // of each part's file; a part without any has no file

	LeftOut []string `json:"left_out,omitempty"` // the kinds of data that no file has

	SecretsFor string `json:"secrets_for,omitempty"` // the move key of the server that can open its secrets
	Secrets    int    `json:"secrets,omitempty"`     // how many holders those are of
}

// An object is a JSON object whose values keep their digits.
type object map[string]json.RawMessage

// text returns a field's string, or its JSON if it is something else.
func (o object) text(field string) string {
	var text string
	if json.Unmarshal(o[field], &text) != nil {
		return string(o[field])
	}
	return text
}

// time returns a field's time, or the zero time.
func (o object) time(field string) time.Time {
	t, _ := time.Parse(time.RFC3339, o.text(field))
	return t
}

// texts returns a field's strings. It returns none if the field is something else.
func (o object) texts(field string) []string {
	var all []string
	if json.Unmarshal(o[field], &all) != nil {
		return nil
	}
	return all
}

// expired reports whether o has an end, and that has come.
func (o object) expired(now time.Time) bool { return o.has("expires") && !o.time("expires").After(now) }

func (o object) is(field string) bool { return string(o[field]) == "true" }

// has reports whether a field is there and not empty.
func (o object) has(field string) bool {
	return !slices.Contains([]string{"", "null", `""`, "{}", "[]"}, string(o[field]))
}

// child returns the object in a field, or an empty one.
func (o object) child(field string) object {
	var child object
	if json.Unmarshal(o[field], &child) != nil || child == nil {
		return object{}
	}
	return child
}

// list returns the objects in a field.
func (o object) list(field string) (all []object, err error) {
	err = json.Unmarshal(o[field], &all)
	return all, err
}

// with returns a copy with one more field.
func (o object) with(field string, value any) object {
	out := object{}
	maps.Copy(out, o)
	out[field], _ = json.Marshal(value) // callers pass plain values
	return out
}

// only returns a copy with those of the fields that are there and not null.
func (o object) only(fields ...string) object {
	out := object{}
	for _, field := range fields {
		if value := o[field]; value != nil && string(value) != "null" {
			out[field] = value
		}
	}
	return out
}

// as returns the fields of o that a request of type T has.
func as[T any](o object) object {
	var fields []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fields = append(fields, name)
	}
	return o.only(fields...)
}

var placeholder = regexp.MustCompile(`\{([\w.]+)\}`)

// placeholders returns the fields that a template names.
func placeholders(template string) (fields []string) {
	for _, match := range placeholder.FindAllStringSubmatch(template, -1) {
		fields = append(fields, match[1])
	}
	return fields
}

// fill replaces each {field} of a template with that field of what o belongs to, or else of o.
func (o object) fill(template string, escape func(string) string) string {
	return placeholder.ReplaceAllStringFunc(template, func(match string) string {
		field := strings.Trim(match, "{}")
		if outer, inner, nested := strings.Cut(field, "."); nested {
			return escape(o.child(outer).text(inner))
		}
		if parent := o.child(parentField); parent.has(field) {
			return escape(parent.text(field))
		}
		return escape(o.text(field))
	})
}

// path fills the template of a path, which may have a query.
func (o object) path(template string) string {
	return o.fill(template, func(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") })
}

// name fills the template of a name for people.
func (o object) name(template string) string {
	return o.fill(template, func(value string) string { return value })
}

// artifactFile returns where an export has an artifact's content.
func artifactFile(artifact object) string { return artifact.path("artifacts/{name}/{version}") }
