package limits

import (
	"context"
	"fmt"
	"net/url"
	"strconv"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// limitImpact says how many connections a change of limits concerns, and which new values are exceeded already.
func limitImpact(ctx context.Context, api resource.API, kind string, c resource.Change) ([]string, error) {
	paths, err := usagePaths(ctx, api, kind, c.Name)
	if err != nil {
		return nil, err
	}
	connections := quota.TypeConnections
	if kind == "" {
		connections = quota.OrgConnections
	}
	var connected int64
	highest := map[string]int64{}
	for _, path := range paths {
		err := api.List(ctx, path, func(item resource.Object) error {
			var limit client.Limit
			err := item.Decode(&limit)
			highest[limit.Name] = max(highest[limit.Name], limit.Used)
			if limit.Name == connections.String() {
				connected += limit.Used
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	var all resource.Sentences
	all.Add(connected, "connected client", "%s would come under the new limits.")
	for _, limit := range quota.All() {
		name := limit.String()
		value, err := strconv.ParseInt(c.After.Text(name), 10, 64)
		if err == nil && c.After.Text(name) != c.Before.Text(name) && highest[name] > value {
			all = append(all, fmt.Sprintf("%s would be %d, but its usage is %d now. At the limit: %s.", name, value, highest[name], limit.AtLimit()))
		}
	}
	if expiry := quota.ClientSessionExpiry.String(); c.After.Has(expiry) && c.After.Text(expiry) != c.Before.Text(expiry) {
		all = append(all, fmt.Sprintf("Sessions that have been offline for more than %s seconds would end, with their messages.", c.After.Text(expiry)))
	}
	if kind != "" {
		return all, nil
	}
	backlogs, err := declaredBacklogImpact(ctx, api, c)
	return append(all, backlogs...), err
}

// usagePaths returns the API routes that report the usage of a kind's limits. For devices and gateways, usage is measured by type.
func usagePaths(ctx context.Context, api resource.API, kind, typ string) (paths []string, err error) {
	switch kind {
	case "":
		return []string{"/limits"}, nil
	case "applications":
		return []string{"/kinds/applications/limits"}, nil
	case "type":
		return []string{"/types/" + url.PathEscape(typ) + "/limits"}, nil
	}
	err = api.List(ctx, "/types", func(t resource.Object) error {
		if records.KindOf(t.Text("class")).String()+"s" == kind {
			paths = append(paths, t.Path("/types/{id}/limits"))
		}
		return nil
	})
	return paths, err
}
