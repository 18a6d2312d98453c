package rightslog

import "github.com/keepmq/keepmq/internal/storage/resource"

// Resources declares the life cycle of what this package keeps. The log names no device,
// person or organisation, so erasure has nothing to remove from it.
var Resources = []resource.Resource{{
	Name:     "changes of rights",
	Tables:   resource.Tables{Server: "rights_change"},
	NoExport: resource.OfServer,
}}
