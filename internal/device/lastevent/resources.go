package lastevent

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of the data that this package stores.
var Resources = []resource.Resource{{
	Name:    "last event",
	Routes:  "watson/config/lec watson/device/types/*/devices/*/events",
	Actions: "org.latest",
	Tables:  resource.Tables{Device: "latest_event", Org: "latest_config"},
	Export:  []resource.Part{{Name: "watson-event-cache"}},
	ToDo: []resource.Reminder{
		{Part: "watson-event-cache",
			Text: "Turn on Watson's cache of last events as in watson-event-cache.jsonl (%d): PUT /api/v0002/config/lec"},
	},
	LeftOut: "Watson's last events, daily usage, states of things, and active versions that differ from their drafts",
}}
