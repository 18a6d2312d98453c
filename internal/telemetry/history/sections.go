package history

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

var sections = []resource.Section{{
	Name: "history", Path: "/recording", Phase: resource.Data, Permission: "org:write",
	Omit:     "raw_days minute_days hour_days day_days", // leaving one out of a file would delete readings
	Defaults: resource.ObjectOf(map[string]any{"enabled": false}),
	Check: func(fields resource.Object) error {
		if fields.Is("mapped_only") && fields.Has("topics") {
			return errs.E(errs.Invalid, "give topics or mapped_only, not both")
		}
		return nil
	},
	Request: func(body resource.Object, c resource.Change) {
		delete(body, "topics")
		if !c.After.Is("mapped_only") { // only a list of topics ends that, even an empty one
			body.Set("topics", append([]string{}, c.After.Texts("topics")...))
		}
	},
	Impact: recordingImpact,
}}

// recordingImpact says how many alarm rules get no more readings if recording ends.
func recordingImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if !c.Before.Is("enabled") || c.After.Is("enabled") {
		return nil, nil
	}
	var rules int64
	err := api.List(ctx, "/alarm-rules", func(resource.Object) error {
		rules++
		return nil
	})
	var all resource.Sentences
	all.Add(rules, "alarm rule", "%s would get no more readings.")
	return all, err
}
