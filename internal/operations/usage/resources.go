package usage

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "usage",
	Subject: "limits",
	Routes:  "org/history",
	Tables:  resource.Tables{Org: "history"},
	Export:  []resource.Part{{Name: "usage", Path: "/history?over=month", NoStep: true}},
}}
