package history

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

var sections = []resource.Section{{
	Name: "history", Path: "/recording", Phase: resource.Data, Permission: "org:write",
	Omit:     strings.Join(retentionFields, " "),
	Defaults: resource.ObjectOf(map[string]any{"enabled": false}),
	Kept:     "enabled",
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
}, {
	Name: "retention", Path: "/recording", Phase: resource.Data, Permission: "org:write", Omit: "enabled topics mapped_only",
	Initial: initialRetention(),
	Check:   checkRetention, Impact: retentionImpact,
}, {
	Name: "channels", Parent: "types", Path: "/channels", Value: "channels", Optional: true, Permission: "type:write",
	Read: func(_ context.Context, _ resource.API, answer resource.Object) (resource.Object, error) {
		return resource.Object{"channels": answer["items"]}, nil
	},
	Check: checkChannels, Normalise: sortChannels, Request: changedChannels,
}}

func initialRetention() resource.Object {
	r := Effective(tsdb.Retention{})
	return resource.ObjectOf(client.Recording{RawDays: &r.Raw, MinuteDays: &r.Minutes, HourDays: &r.Hours, DayDays: &r.Days})
}

// checkRetention applies no defaults, because a field that is left out would hide how long readings are kept.
func checkRetention(fields resource.Object) error {
	for _, field := range retentionFields {
		if !fields.Has(field) {
			return errs.E(errs.Invalid, "%s is missing; give all of %s, with %d for ever", field, strings.Join(retentionFields, " "), Forever)
		}
	}
	return nil
}

func retentionImpact(_ context.Context, _ resource.API, c resource.Change) ([]string, error) {
	var before, after map[string]int64
	err := errors.Join(c.Before.Decode(&before), c.After.Decode(&after))
	var all resource.Sentences
	for _, field := range retentionFields {
		if after[field] < before[field] {
			all.Add(after[field], "day", "What is older than %s would be deleted for good, by %s.", field)
		}
	}
	return all, err
}

// channelsOf returns the items of a type's section channels, by name.
func channelsOf(fields resource.Object) map[string]resource.Object {
	list, _ := fields.List("channels") // an empty section has no list
	byName := map[string]resource.Object{}
	for _, channel := range list {
		byName[channel.Text("channel")] = channel
	}
	return byName
}

func setChannels(fields resource.Object, byName map[string]resource.Object) {
	var list []resource.Object
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, byName[name])
	}
	fields.Set("channels", list)
}

func checkChannels(fields resource.Object) error {
	list, _ := fields.List("channels") // an empty section has no list
	if len(list) != len(channelsOf(fields)) {
		return errs.E(errs.Invalid, "channels has one channel twice; write it once")
	}
	return nil
}

func sortChannels(fields resource.Object) { setChannels(fields, channelsOf(fields)) }

// changedChannels sends the channels that differ. The API keeps fields that a request omits, so it also resets those that the file lacks.
func changedChannels(body resource.Object, c resource.Change) {
	changed := channelsOf(c.After)
	for name, before := range channelsOf(c.Before) {
		if changed[name] == nil {
			changed[name] = before.Only("channel")
		} else if reflect.DeepEqual(changed[name], before) {
			delete(changed, name)
			continue
		}
		if before.Has("formula") && !changed[name].Has("formula") {
			changed[name].Set("formula", "")
		}
	}
	for _, channel := range changed {
		if !channel.Has("meaning") {
			channel.Set("meaning", map[string]string{"kind": "auto"})
		}
	}
	setChannels(body, changed)
}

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
