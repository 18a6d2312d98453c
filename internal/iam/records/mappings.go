package records

import (
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// MappingText returns the stored form of a mapping, or "" for nil.
func MappingText(m *mapping.Mapping) string {
	if m == nil {
		return ""
	}
	text, _ := json.Marshal(m) // texts and numbers always marshal
	return string(text)
}

func parseMapping(text string) (*mapping.Mapping, error) {
	if text == "" {
		return nil, nil
	}
	m := new(mapping.Mapping)
	return m, errs.While("decode mapping", json.Unmarshal([]byte(text), m))
}

// TypeMappings has the device types of an organisation, each with its mapping or nil.
type TypeMappings = map[string]*mapping.Mapping

// ReadMappings returns the types of one organisation or, with "", of all. It leaves out
// iot-2 organisations, whose topics are fixed.
func ReadMappings(ctx context.Context, tx *store.Tx, only auth.OrgID) (map[auth.OrgID]TypeMappings, error) {
	type row struct {
		org          auth.OrgID
		typ, mapping string
	}
	q, args := `SELECT t.org, t.id, t.mapping FROM org o JOIN device_type t ON t.org = o.id WHERE o.profile <> $1`, []any{ProfileIoT2}
	if only != "" {
		q, args = q+` AND o.id = $2`, append(args, only)
	}
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.org, &r.typ, &r.mapping} }, q, args...)
	if err != nil {
		return nil, errs.While("read mappings", err)
	}
	all := map[auth.OrgID]TypeMappings{}
	for _, r := range rows {
		if all[r.org] == nil {
			all[r.org] = TypeMappings{}
		}
		all[r.org][r.typ], err = parseMapping(r.mapping)
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// ReadTopics returns the table that says which device each topic of an organisation belongs to.
func ReadTopics(ctx context.Context, tx *store.Tx, org auth.OrgID) (*mapping.Table, error) {
	o, err := ReadOrg(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	all, err := ReadMappings(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	decoders, err := ReadDecoders(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	table, err := TopicsOf(o.Profile, all[org])
	return table.WithDecoders(decoders[org]), err
}

// TopicsOf returns the table of an organisation with a profile and some types.
func TopicsOf(profile string, types TypeMappings) (*mapping.Table, error) {
	if profile == ProfileIoT2 {
		return mapping.Watson, nil
	}
	return mapping.NewTable(types)
}

// UserExists reports whether the organisation has an MQTT user with this name.
func UserExists(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM mqtt_user WHERE org = $1 AND name = $2`, org, name)
}
