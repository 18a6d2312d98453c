package members

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// roleImpact counts the connections of the API keys whose role loses permissions.
func roleImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	kept := c.After.Texts("permissions")
	lost := slices.DeleteFunc(c.Before.Texts("permissions"), func(name string) bool { return slices.Contains(kept, name) })
	if len(lost) == 0 || c.After == nil { // only an unused role can be deleted
		return nil, nil
	}
	keys := map[string]bool{}
	prefix := "" // all keys of an organisation share it, so a search for it skips the devices
	err := api.List(ctx, "/apps", func(app resource.Object) error {
		if app.Text("role") == c.Name {
			key := app.Text("key")
			keys[key] = true
			prefix = key[:strings.LastIndex(key, "-")+1]
		}
		return nil
	})
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	var connected int64
	err = api.List(ctx, "/clients?search="+url.QueryEscape(prefix), func(conn resource.Object) error {
		if keys[records.ParseLogged(conn.Text("principal")).ID] {
			connected++
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var all resource.Sentences
	all.Add(connected, "connected application", "The role of %s would lose %s.", strings.Join(lost, ", "))
	return all, nil
}
