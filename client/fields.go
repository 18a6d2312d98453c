package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"strings"
)

type fieldsKey struct{}

// WithFields returns a context whose requests also have these fields, by their names in the API: parameters
// for a request without a body, and otherwise fields of the body. A name such as mapping.register reaches into an object
// that the body has.
//
// It is for the few optional fields whose zero has a meaning, but whose Go type cannot tell it from absence:
//
//	c.CreateAlarmRule(client.WithFields(ctx, map[string]any{"below": 0}), org, rule)
func WithFields(ctx context.Context, fields map[string]any) context.Context {
	return context.WithValue(ctx, fieldsKey{}, maps.Clone(fields))
}

// addFields puts the fields of WithFields into a request.
func addFields(ctx context.Context, path string, body []byte) (string, []byte, error) {
	fields, _ := ctx.Value(fieldsKey{}).(map[string]any)
	if len(fields) == 0 {
		return path, body, nil
	}
	if body == nil {
		path, rawQuery, _ := strings.Cut(path, "?")
		query, err := url.ParseQuery(rawQuery)
		for name, value := range fields {
			query.Set(name, fmt.Sprint(value))
		}
		return path + "?" + query.Encode(), nil, err
	}
	var all map[string]any
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(&all); err != nil {
		return "", nil, err
	}
	if all == nil {
		all = map[string]any{}
	}
	for name, value := range fields {
		setField(all, name, value)
	}
	body, err := json.Marshal(all)
	return path, body, err
}

// setField takes a name as it is if its first part is no object, because limits have names such as client.queue.
func setField(object map[string]any, name string, value any) {
	outer, rest, dotted := strings.Cut(name, ".")
	if inner, ok := object[outer].(map[string]any); ok && dotted {
		setField(inner, rest, value)
		return
	}
	object[name] = value
}
