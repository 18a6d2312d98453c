package ledger

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name: "past rights",
	Tables: resource.Tables{Swept: "rights_fact",
		Large: map[string]string{"rights_fact": "kind, name, parent, began_at"}},
	PersonRows: []resource.PersonRows{
		{Table: "rights_fact", Where: `kind = 'person' AND name = $1`, Export: "org began_at ended_at"},
	},
	NoExport: "they only serve incidents",
}}
