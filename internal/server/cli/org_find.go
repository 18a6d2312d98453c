package cli

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

var orgIDForm = regexp.MustCompile(`^[a-z0-9]{6}$`)

// findOrg returns the id of the organisation with the given id or name. What has the
// form of an id is always taken as one: owners choose names, and must not be able to
// attract commands that are meant for another organisation.
func (r *remote) findOrg(ctx context.Context, given string) (string, error) {
	if given == "" || orgIDForm.MatchString(given) {
		return given, nil
	}
	var ids []string
	for after, more := "", true; more; more = after != "" {
		var l list[struct{ ID, Name string }]
		if err := r.call(ctx, http.MethodGet, "/orgs?limit=1000&after="+url.QueryEscape(after), nil, &l); err != nil {
			return "", err
		}
		for _, o := range l.Items {
			if strings.EqualFold(o.Name, given) {
				ids = append(ids, o.ID)
			}
		}
		after = l.Next
	}
	switch len(ids) {
	case 0:
		return "", hint("keepmq org list shows ids and names", "there is no organisation called %s", safetext.Quote(given))
	case 1:
		return ids[0], nil
	}
	return "", hint("give its id instead", "several organisations are called %s: %s", safetext.Quote(given), printable(strings.Join(ids, ", ")))
}

// keepDefaultOrg saves the only organisation as the default before a second one is
// created, so that commands without --org keep working.
func (e *env) keepDefaultOrg(ctx context.Context, r *remote) {
	s, err := e.load()
	if err != nil || s.Org != "" || s.Server != r.server || r.key != "" {
		return
	}
	var l list[struct{ ID string }]
	if r.call(ctx, http.MethodGet, "/orgs?limit=2", nil, &l) != nil || len(l.Items) != 1 {
		return
	}
	if s.Org = l.Items[0].ID; e.save(s) == nil && !e.json {
		e.note("Commands without --org keep using organisation %s. To change that: keepmq org use ID", s.Org)
	}
}
