package orgconfig

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "configuration file",
	Subject:  "organisations",
	Routes:   "org/configuration",
	Views:    "org/configuration org/configuration/items org/configuration/schema",
	Actions:  "configuration.apply",
	Tables:   resource.Tables{Org: "configured_item"},
	NoExport: "the next apply marks the items of its files again",
}}
