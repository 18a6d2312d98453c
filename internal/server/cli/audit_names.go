package cli

import (
	"context"
	"net/http"
	"strings"
)

// auditNames maps the ids of people, API keys and organisations to their current names.
type auditNames map[string]string

// auditNames looks up the names in the audit log of org, or of the server if org is
// empty. Whatever is deleted, or hidden from the caller, keeps its id.
func (r *remote) auditNames(ctx context.Context, org string) auditNames {
	names := auditNames{}
	var me person
	if r.call(ctx, http.MethodGet, "/me", nil, &me) == nil {
		names[me.ID], org = me.Name, first(org, me.Org)
	}
	paths := []string{"/orgs"}
	if org != "" {
		paths = append(paths, join("/orgs", org, "members"), join("/orgs", org, "apps"))
	}
	for _, path := range paths {
		var l list[struct{ ID, Person, Key, Name string }]
		if r.call(ctx, http.MethodGet, path+"?limit=1000", nil, &l) != nil {
			continue
		}
		for _, x := range l.Items {
			names[first(x.Key, x.Person, x.ID)] = x.Name
		}
	}
	return names
}

// actor includes the kind, so that an API key cannot pose as a person.
func (n auditNames) actor(principal string) string {
	kind, rest, _ := strings.Cut(principal, ":")
	_, id, _ := strings.Cut(rest, ":")
	if name := n[id]; name != "" && (kind == "person" || kind == "application") {
		return name + " (" + kind + ")"
	}
	return principal
}

// of returns the name of id, or id itself.
func (n auditNames) of(id string) string { return first(n[id], id) }
