package api

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A listedItem is read from its list, so it has the same form and needs the same permission. The list is at the
// item's path without the last part.
type listedItem struct {
	path, id, noun string
	key            string // the field that the path names
}

var listedItems = []listedItem{
	{"/locks/{id}", "get-lock-of-all", "a lock of the whole server", "id"},
	{"/me/alerts/{org}", "get-alert-choice", "one of your choices of alerts by e-mail", "org"},
	{"/me/second-factors/{id}", "get-second-factor", "one of your second factors", "id"},
	{"/me/sessions/{id}", "get-session", "one of your sessions", "id"},
	{"/server/notices/{id}", "get-server-notice", "a notice of the operator", "id"},
	{"/monitors/{name}", "get-monitor", "a token for metrics", "name"},
	{"/orgs/{org}/action-bundles/{id}", "get-action-bundle", "a bundle of actions", "id"},
	{"/orgs/{org}/alarm-rules/{name}", "get-alarm-rule", "an alarm rule", "name"},
	{"/orgs/{org}/alerts/{id}", "get-alert", "an alert", "id"},
	{"/orgs/{org}/artifact-tokens/{id}", "get-download-token", "a download token", "id"},
	{"/orgs/{org}/artifact-uploads/{id}", "get-artifact-upload", "an unfinished upload", "id"},
	{"/orgs/{org}/authorities/{id}", "get-authority", "a trusted certificate authority", "id"},
	{"/orgs/{org}/dashboards/{id}/links/{link}", "get-dashboard-link", "a link to a dashboard", "id"},
	{"/orgs/{org}/devices/{type}/{id}/certificates/{serial}", "get-device-certificate", "a device's certificate", "serial"},
	{"/orgs/{org}/devices/{type}/{id}/states/{interface}", "get-device-state", "a device's state in one interface", "interface"},
	{"/orgs/{org}/enrolments/{id}", "get-batch", "a batch enrolment", "id"},
	{"/orgs/{org}/invitations/{id}", "get-invitation", "an invitation", "id"},
	{"/orgs/{org}/locks/{id}", "get-lock", "a lock", "id"},
	{"/orgs/{org}/meter-exchanges/{id}", "get-meter-exchange", "a stated exchange of a meter", "id"},
	{"/orgs/{org}/mutes/{id}", "get-mute", "a mute", "id"},
	{"/orgs/{org}/registered-certificates/{fingerprint}", "get-registered-certificate", "a registered certificate", "fingerprint"},
	{"/orgs/{org}/removed-members/{person}", "get-removed-member", "a removed member", "person"},
	{"/orgs/{org}/roles/{role}", "get-role", "a role", "name"},
	{"/orgs/{org}/server-certificates/{id}", "get-org-server-certificate", "an organisation's server certificate", "id"},
	{"/orgs/{org}/sign-in-apps/{id}", "get-sign-in-app", "a sign-in app", "id"},
	{"/orgs/{org}/sign-in-providers/{name}", "get-sign-in-provider", "a sign-in provider", "name"},
	{"/orgs/{org}/support/{id}", "get-support", "a request for support access", "id"},
	{"/orgs/{org}/traces/{id}", "get-trace", "a trace", "id"},
	{"/orgs/{org}/webhooks/{id}", "get-webhook", "a webhook", "id"},
	{"/people/{person}", "get-person", "a person", "id"},
	{"/server/admins/{person}", "get-administrator", "an administrator", "id"},
	{"/server/authorities/{serial}", "get-own-authority", "one of the server's authorities", "serial"},
}

// register adds the item's GET. Its list, and an operation that changes it, must be registered already.
func (x listedItem) register(r router) {
	const ok, asJSON = "200", "application/json"
	doc := r.api.OpenAPI()
	list := doc.Paths[path.Dir(x.path)].Get
	page := doc.Components.Schemas.SchemaFromRef(list.Responses[ok].Content[asJSON].Schema.Ref)

	op := r.operation(http.MethodGet, x.path, x.id, "Show "+x.noun, http.StatusOK, true)
	for _, p := range operations(doc.Paths[x.path])[0].Parameters {
		if p.In == "path" {
			op.Parameters = append(op.Parameters, p)
		}
	}
	found := op.Responses[ok]
	found.Description = http.StatusText(http.StatusOK)
	found.Content = map[string]*huma.MediaType{asJSON: {Schema: page.Properties["items"].Items}}
	op.Responses = maps.Clone(list.Responses)
	op.Responses[ok] = found
	doc.AddOperation(&op)
	r.api.Adapter().Handle(&op, op.Middlewares.Handler(func(ctx huma.Context) { r.serveListed(ctx, x, list) }))
}

// serveListed reads the pages of a list until it finds the item.
func (s *server) serveListed(c huma.Context, x listedItem, list *huma.Operation) {
	r, w := humago.Unwrap(c)
	name := r.PathValue(strings.Trim(path.Base(x.path), "{}"))
	query := url.Values{}
	for _, p := range list.Parameters {
		if p.Name == "limit" {
			query.Set(p.Name, strconv.Itoa(iam.MaxLimit))
		}
		if p.In == "query" && p.Name == x.key {
			query.Set(p.Name, name)
		}
	}
	for {
		answer := s.look(c.Context(), w, r, parentOf(r.URL, query))
		var page struct {
			Items []resource.Object
			Next  string
		}
		if answer.Status != http.StatusOK || json.Unmarshal(answer.Body, &page) != nil {
			answer.write(w)
			return
		}
		i := slices.IndexFunc(page.Items, func(item resource.Object) bool { return item.Text(x.key) == name })
		if i >= 0 {
			w.Header().Set("Content-Type", "application/json")
			_ = jsonFormat.Marshal(w, page.Items[i]) // the caller may be gone
			return
		}
		if page.Next == "" {
			s.problem(c.Context(), errs.E(errs.NotFound, "%.100q is not %s", name, x.noun)).write(w)
			return
		}
		query.Set("after", page.Next)
	}
}

// parentOf returns an address without the last part of its path, which may have escaped slashes.
func parentOf(u *url.URL, query url.Values) *url.URL {
	escaped := path.Dir(u.EscapedPath())
	plain, _ := url.PathUnescape(escaped) // it was escaped correctly
	return &url.URL{Path: plain, RawPath: escaped, RawQuery: query.Encode()}
}
