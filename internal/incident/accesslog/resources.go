package accesslog

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "access log",
	Tables:   resource.Tables{Org: "activity_segment"},
	NoExport: "it only serves incidents",
}}
