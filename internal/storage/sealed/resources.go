package sealed

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "sealing of older rows",
	Tables:   resource.Tables{Server: "sealing_step"},
	NoExport: resource.OfServer,
}}
