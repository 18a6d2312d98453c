package limits

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// backlogLimits are the limits that determine the size of a route's backlog.
var backlogLimits = []string{quota.OrgQueue.String(), quota.OrgQueueBytes.String()}

// AffectsBacklogs reports whether a change of the organisation's limits changes what the backlogs of routes may hold.
func AffectsBacklogs(change map[string]any) bool {
	return slices.ContainsFunc(backlogLimits, func(name string) bool {
		_, changed := change[name]
		return changed
	})
}

// BacklogImpact names the routes whose backlogs would no longer fit after a change of the organisation's limits.
// A nil value unsets a limit. It says nothing about an invalid change.
func BacklogImpact(present client.ListLimit, routes client.ListRoute, change map[string]any) (all []string) {
	values := map[string]any{}
	for _, limit := range present.Items {
		value, changed := change[limit.Name]
		switch {
		case !slices.Contains(backlogLimits, limit.Name):
		case !changed:
			values[limit.Name] = limit.Effective
		case value == nil:
			values[limit.Name] = limit.Default
		default:
			values[limit.Name] = value
		}
	}
	after, err := quota.Parse(values)
	if err != nil {
		return nil
	}
	own := slices.DeleteFunc(slices.Clone(routes.Items), func(route client.Route) bool { return route.Managed })
	messages, bytes := after.RouteBacklog(len(own))
	for _, route := range own {
		if s := route.Status; s.Lag > messages || s.LagBytes > bytes {
			all = append(all, fmt.Sprintf("Route %s has %d waiting messages of %d bytes, and its backlog would hold %d of %d bytes. "+
				"The oldest would be dropped when the next one arrives.", route.Name, s.Lag, s.LagBytes, messages, bytes))
		}
	}
	return all
}

// declaredBacklogImpact is BacklogImpact for the limits in a configuration file.
func declaredBacklogImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	var after map[string]any
	if err := c.After.Decode(&after); err != nil {
		return nil, err
	}
	change := map[string]any{}
	for _, name := range backlogLimits {
		if c.After.Text(name) != c.Before.Text(name) {
			change[name] = after[name]
		}
	}
	if !AffectsBacklogs(change) {
		return nil, nil
	}
	var present client.ListLimit
	if err := api.Call(ctx, http.MethodGet, "/limits", nil, &present); err != nil {
		return nil, err
	}
	var routes client.ListRoute
	if err := api.Call(ctx, http.MethodGet, "/routes", nil, &routes); err != nil {
		return nil, err
	}
	return BacklogImpact(present, routes, change), nil
}
