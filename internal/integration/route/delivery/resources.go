package delivery

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of the data that this package stores.
var Resources = []resource.Resource{{
	Name:   "failed delivery",
	Routes: "org/routes/*/failed",
	Tables: resource.Tables{Org: "route_count route_failure route_table"},
	Export: []resource.Part{{Name: "route-failures", Parent: "routes", Path: "/routes/{name}/failed", NoStep: true}},
}}
