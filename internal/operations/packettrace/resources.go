package packettrace

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "trace",
	Subject: "traces",
	Routes:  "org/traces",
	Views:   "org/traces org/traces/* org/traces/*/events",
	Actions: "trace.end trace.read trace.start",
	LeftOut: "traces and recent refusals",
}}
