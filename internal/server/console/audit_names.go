package console

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// nameRecords adds the current names of people, API keys and organisations. Whatever is
// deleted, or hidden from the reader, keeps its id.
func (s *server) nameRecords(ctx context.Context, actor iam.Actor, f frame, rows []auditRow) {
	names := map[string]string{actor.Principal.ID: f.Person}
	for _, o := range f.Orgs {
		names[string(o.ID)] = o.Name
	}
	name := func(id string) string {
		switch _, known := names[id]; {
		case known:
		case strings.HasPrefix(id, "a-") && f.may.Has(rbac.ApplicationRead):
			if key, err := s.registry.Applications.Application(ctx, actor, f.Org.ID, id); err == nil {
				names[id] = key.Name
			}
		case uuid.Validate(id) == nil && f.may.Has(rbac.MemberRead):
			if m, err := s.registry.Members.Member(ctx, actor, f.Org.ID, id); err == nil {
				names[id] = m.Name
			}
		}
		return cmp.Or(visible(names[id]), id)
	}
	for i, r := range rows {
		kind, rest, _ := strings.Cut(r.Actor, ":")
		_, id, _ := strings.Cut(rest, ":")
		if kind == "person" || kind == "application" {
			id = name(id)
		}
		// The kind keeps an API key from posing as a person.
		rows[i].ActorName, rows[i].TargetName = id+" ("+kind+")", name(r.Target)
	}
}

// auditDetails flattens the details of a record into sorted names and values.
func auditDetails(prefix string, detail map[string]any) (all []field) {
	for _, key := range slices.Sorted(maps.Keys(detail)) {
		name := visible(prefix + key)
		switch v := detail[key].(type) {
		case map[string]any:
			all = append(all, auditDetails(name+".", v)...)
		case string:
			all = append(all, field{name, cmp.Or(visible(v), "–")})
		default:
			text, _ := json.Marshal(v) // it was read from JSON
			all = append(all, field{name, visible(string(text))})
		}
	}
	return all
}
