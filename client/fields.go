package client

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"strings"
)

type fieldsKey struct{}

// WithFields returns a context whose requests also have these fields, by their names in the API: parameters
// for a request without a body, and otherwise top-level fields of the body.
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
	var typed map[string]json.RawMessage
	if err := json.Unmarshal(body, &typed); err != nil {
		return "", nil, err
	}
	all := map[string]any{}
	for name, value := range typed {
		all[name] = value
	}
	maps.Copy(all, fields)
	body, err := json.Marshal(all)
	return path, body, err
}
