package users

import (
	"context"
	"maps"
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// ruleImpact returns the Impact of one of the two settings that make up the shared rules.
// The other one is taken as it is now, from a field at a path.
func ruleImpact(path, field string) func(context.Context, resource.API, resource.Change) ([]string, error) {
	return func(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
		var other resource.Object
		if err := api.Call(ctx, http.MethodGet, path, nil, &other); err != nil {
			return nil, err
		}
		proposed := other.Only(field)
		maps.Copy(proposed, c.After)
		var preview client.RulePreview
		err := api.Call(ctx, http.MethodPost, "/rules/preview", proposed, &preview)
		var all resource.Sentences
		all.Add(preview.Refused, "connected client", "%s would be disconnected.")
		all.Add(preview.Unsubscribed, "connected client", "%s would lose a subscription.")
		all.Add(preview.Changed, "connected client", "%s would come under other rules, and lose no subscription.")
		all.Add(preview.Unchecked, "connected client", "%s could not be checked, and may be affected too.")
		return all, err
	}
}
