package limits

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

var sections = []resource.Section{
	limitSection(resource.Section{Name: "limits", Path: "/limits"}, ""),
	limitSection(resource.Section{Name: "device_limits", Path: "/kinds/devices/limits"}, "devices"),
	limitSection(resource.Section{Name: "gateway_limits", Path: "/kinds/gateways/limits"}, "gateways"),
	limitSection(resource.Section{Name: "application_limits", Path: "/kinds/applications/limits"}, "applications"),
	limitSection(resource.Section{Name: "limits", Parent: "types", Path: "/limits"}, "type"),
	{
		Name: "limits", Parent: "bridges", Path: "/limits", Phase: resource.Settings, Permission: "limit:write", Read: limitValues,
		Fields: map[string]string{quota.ClientQueueFull.String(): quota.ClientQueueFull.About()},
	},
}

// limitSection completes s for the limits of a kind of client or, without a kind, of the organisation.
func limitSection(s resource.Section, kind string) resource.Section {
	s.Phase, s.Permission = resource.Settings, "limit:write"
	s.Read = limitValues
	s.Normalise = expiryInSeconds
	s.Fields = map[string]string{}
	for _, limit := range quota.All() {
		if kind == "" || !limit.OfOrg() {
			s.Fields[limit.String()] = limit.About()
		}
	}
	s.Impact = func(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
		return limitImpact(ctx, api, kind, c)
	}
	return s
}

func limitValues(_ context.Context, _ resource.API, answer resource.Object) (resource.Object, error) {
	all, err := answer.List("items")
	values := resource.Object{}
	for _, limit := range all {
		if limit.Has("set") {
			values[limit.Text("name")] = limit["set"]
		}
	}
	return values, err
}

// expiryInSeconds writes a session expiry such as 7d as the API shows it. A mistake is left for the API to report.
func expiryInSeconds(fields resource.Object) {
	name := quota.ClientSessionExpiry.String()
	if period, err := quota.ParsePeriod(fields.Text(name)); err == nil {
		fields.Set(name, int64(period/time.Second))
	}
}
