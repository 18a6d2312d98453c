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

// nameRecords adds the current names of people, API keys and organisations.
func (s *server) nameRecords(ctx context.Context, actor iam.Actor, f frame, rows []auditRow) {
	name := s.namer(ctx, actor, f)
	for i, r := range rows {
		rows[i].ActorName, rows[i].TargetName = name.principal(r.Actor), name(r.Target)
	}
}

// A namer returns the name of a person, an API key or an organisation. Whatever is deleted, or
// hidden from the reader, keeps its id.
type namer func(id string) string

func (s *server) namer(ctx context.Context, actor iam.Actor, f frame) namer {
	names := map[string]string{actor.Principal.ID: f.Person}
	for _, o := range f.Orgs {
		names[string(o.ID)] = o.Name
	}
	return func(id string) string {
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
		if _, known := names[id]; !known && uuid.Validate(id) == nil {
			names[id] = s.registry.People.Pseudonym(ctx, "person::"+id)
		}
		return cmp.Or(visible(names[id]), id)
	}
}

// principal names an auth.Principal in its text form.
func (name namer) principal(text string) string {
	kind, rest, _ := strings.Cut(text, ":")
	_, id, _ := strings.Cut(rest, ":")
	if kind == "person" || kind == "application" {
		id = name(id)
	}
	return id + " (" + kind + ")" // the kind keeps an API key from posing as a person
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
			all = append(all, field{name, visible(unescapeJSON(string(text)))})
		}
	}
	return all
}
