package records

import (
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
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

// ReadTableSpecs returns the topics of one organisation or, with "", of all, without their decoders. With Watson's
// conventions it lists only the types with a mapping, so that other types come and go without changing the table.
func ReadTableSpecs(ctx context.Context, tx *store.Tx, only auth.OrgID) (map[auth.OrgID]mapping.TableSpec, error) {
	type row struct {
		org                        auth.OrgID
		watson, ownTopics, ownOnly bool
		typ, mapping               string
	}
	q := `SELECT o.id, o.watson, o.own_topics, COALESCE(t.own_topics_only, FALSE), COALESCE(t.id, ''), COALESCE(t.mapping, '')
		FROM org o LEFT JOIN device_type t ON t.org = o.id AND (NOT o.watson OR t.mapping <> '')`
	var args []any
	if only != "" {
		q, args = q+` WHERE o.id = $1`, []any{only}
	}
	fields := func(r *row) []any { return []any{&r.org, &r.watson, &r.ownTopics, &r.ownOnly, &r.typ, &r.mapping} }
	rows, err := store.Collect(ctx, tx, fields, q, args...)
	if err != nil {
		return nil, errs.While("read mappings", err)
	}
	all := map[auth.OrgID]mapping.TableSpec{}
	for _, r := range rows {
		spec, known := all[r.org]
		if !known {
			spec = mapping.TableSpec{Watson: r.watson, OwnTopics: r.ownTopics, Types: TypeMappings{}}
		}
		if r.typ != "" {
			spec.Types[r.typ], err = parseMapping(r.mapping)
			if err != nil {
				return nil, err
			}
		}
		if r.typ != "" && !r.watson && !r.ownOnly {
			spec.Standard = append(spec.Standard, r.typ)
		}
		all[r.org] = spec
	}
	return all, nil
}

// ReadTableSpec is ReadTableSpecs for one organisation, which must exist.
func ReadTableSpec(ctx context.Context, tx *store.Tx, org auth.OrgID) (mapping.TableSpec, error) {
	if org == "" {
		return mapping.TableSpec{}, iam.NoOrg(org)
	}
	all, err := ReadTableSpecs(ctx, tx, org)
	spec, found := all[org]
	if err == nil && !found {
		err = iam.NoOrg(org)
	}
	return spec, err
}

// ReadTopics returns the table that says which device each topic of an organisation belongs to.
func ReadTopics(ctx context.Context, tx *store.Tx, org auth.OrgID) (*mapping.Table, error) {
	spec, err := ReadTableSpec(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	decoders, err := ReadDecoders(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	table, err := spec.Table()
	return table.WithDecoders(decoders[org]), err
}

// UserExists reports whether the organisation has an MQTT user with this name.
func UserExists(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM mqtt_user WHERE org = $1 AND name = $2`, org, name)
}

// HasMapping reports whether a device type exists and has a mapping. Any client with topic rules may then act for its devices.
func HasMapping(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM device_type WHERE org = $1 AND id = $2 AND mapping <> ''`, org, typ)
}
