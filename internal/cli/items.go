package cli

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// An itemKind says where the API has the items of a noun. With it, the noun gets a show command unless it has
// its own, and the noun's verbs accept a name in place of a generated id.
type itemKind struct {
	noun string
	path string // of the list; ~ stands for the organisation
	// id and name are the fields of an item that has both. People go by their e-mail address, since anybody can choose any name.
	id, name string
	// byServer says that the API takes the name too, and knows more names than its list shows.
	byServer bool
}

var itemKinds = map[string]itemKind{
	"alert":              {noun: "an alert", path: "~/alerts"},
	"app":                {noun: "an API key", path: "~/apps", id: "key", name: "name"},
	"artifact token":     {noun: "a download token", path: "~/artifact-tokens", id: "id", name: "label"},
	"artifact upload":    {noun: "an unfinished upload", path: "~/artifact-uploads"},
	"authority":          {noun: "an authority", path: "~/authorities", id: "id", name: "name"},
	"bundle":             {noun: "a bundle", path: "~/action-bundles"},
	"edge tunnel":        {noun: "a tunnel", path: "~/tunnels"},
	"enrolment":          {noun: "an enrolment", path: "~/enrolments"},
	"lock":               {noun: "a lock", path: "~/locks"},
	"member":             {noun: "a member", path: "~/members", id: "person", name: "email", byServer: true},
	"monitor":            {noun: "a monitor", path: "/monitors"},
	"person":             {noun: "a person", path: "/people", id: "id", name: "email"},
	"server admin":       {noun: "an administrator", path: "/server/admins", id: "id", name: "email"},
	"server notice":      {noun: "a notice", path: "/server/notices"},
	"server-certificate": {noun: "a server certificate", path: "~/server-certificates"},
	"session":            {noun: "a session", path: "/me/sessions"},
	"sign-in-app":        {noun: "an OAuth application", path: "~/sign-in-apps"},
	"sign-in-provider":   {noun: "a provider", path: "~/sign-in-providers"},
	"support":            {noun: "a request for access", path: "~/support"},
	"webhook":            {noun: "a webhook", path: "~/webhooks", id: "id", name: "name"},
}

// addItemCommands completes a noun that has an itemKind.
func (e *env) addItemCommands(noun *cobra.Command) {
	k, ok := itemKinds[commandName(noun)]
	if !ok {
		return
	}
	if verbOf(noun, "show") == nil {
		noun.AddCommand(e.showItem(k))
	}
	for _, c := range noun.Commands() {
		words := strings.Fields(c.Use)
		if k.name == "" || len(words) < 2 || makers[c.Name()] || !slices.Contains([]string{"ID", "KEY", "PERSON"}, words[1]) {
			continue
		}
		c.Use = strings.Replace(c.Use, words[1], words[1]+"|"+strings.ToUpper(k.name), 1)
		runFirst(c, func(_ context.Context, a []string) (err error) {
			a[0], err = e.itemID(c, k, a[0])
			return err
		})
	}
}

// locate returns the server, and expands the path of an itemKind to the full path.
func (e *env) locate(c *cobra.Command, path string) (*remote, string, error) {
	path, inOrg := strings.CutPrefix(path, "~")
	if f := c.Flag("installation"); !inOrg || f != nil && f.Value.String() == "true" {
		r, err := e.remote()
		return r, path, err
	}
	r, err := e.inOrg(c.Context())
	if err != nil {
		return nil, "", err
	}
	return r, "/orgs/" + r.org + path, nil
}

// generatedID matches a UUID or an API key. Such a text is never read as a name, so no item can receive commands meant for a deleted one.
var generatedID = regexp.MustCompile(`^([0-9a-f-]{36}|a-[a-z0-9]{6}-[a-z0-9]{10})$`)

// itemID returns the id of an item, given its id or its name. It returns an unknown value unchanged, and the command then refuses it.
func (e *env) itemID(c *cobra.Command, k itemKind, given string) (string, error) {
	if k.byServer || generatedID.MatchString(given) {
		return given, nil
	}
	r, path, err := e.locate(c, k.path)
	if err != nil {
		return "", err
	}
	var ids []string
	for query := ""; ; {
		var page list[resource.Object]
		if r.api().Do(c.Context(), http.MethodGet, path+query, nil, &page) != nil {
			return given, nil //nolint:nilerr // the caller may be allowed the command, but not the list
		}
		for _, item := range page.Items {
			if item.Text(k.id) == given {
				return given, nil
			}
			if strings.EqualFold(item.Text(k.name), given) {
				ids = append(ids, item.Text(k.id))
			}
		}
		if page.Next == "" {
			break
		}
		query = "?limit=1000&after=" + url.QueryEscape(page.Next)
	}
	if len(ids) > 1 {
		return "", hint("name one of "+printable(strings.Join(ids, ", ")), "%d of them are called %s", len(ids), safetext.Quote(given))
	}
	return first(append(ids, given)...), nil
}

// showItem prints each field of an item.
func (e *env) showItem(k itemKind) *cobra.Command {
	c := newCommand("show ID", "Show "+k.noun, args(1, 1))
	return withRun(c, func(ctx context.Context, a []string) error {
		r, path, err := e.locate(c, k.path)
		if err != nil {
			return err
		}
		var item resource.Object
		err = r.api().Do(ctx, http.MethodGet, path+"/"+url.PathEscape(a[0]), nil, &item)
		return answerOf(item, err).print(e, e.printFields)
	})
}

func (e *env) printFields(item resource.Object) error {
	var pairs []string
	for _, field := range slices.Sorted(maps.Keys(item)) {
		value := first(strings.Join(item.Texts(field), ", "), safetext.JoinLines(item.Text(field)))
		if t := item.Time(field); !t.IsZero() {
			value = day(t)
		}
		if field == "" || !item.Has(field) {
			continue
		}
		label := strings.ToUpper(field[:1]) + spaced(field[1:])
		if field == "id" || field == "url" {
			label = strings.ToUpper(field)
		}
		pairs = append(pairs, printable(label), value)
	}
	return e.facts(pairs...)
}

// creating derives a create command from a set command that creates or replaces an item. It refuses a name that is in the list at path.
func (e *env) creating(noun, path string, set *cobra.Command) *cobra.Command {
	c := renamed("create", set)
	c.Short = "Create " + noun
	c.Long = strings.Replace(c.Long, "Create or replace", "Create", 1)
	c.Example = strings.ReplaceAll(c.Example, " set ", " create ")
	return runFirst(c, func(ctx context.Context, a []string) error {
		r, path, err := e.locate(c, path)
		if err != nil {
			return err
		}
		err = r.api().Do(ctx, http.MethodGet, path+"/"+url.PathEscape(a[0]), nil, nil)
		if err == nil {
			return hint("to replace it, use "+c.Parent().CommandPath()+" set", "%s called %q exists", noun, a[0])
		}
		return resource.UnlessAbsent(err)
	})
}
