package mailqueue

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "e-mail",
	Subject: "e-mail",
	Routes:  "/letters",
	Tables:  resource.Tables{Org: "letter"},
	PersonRows: []resource.PersonRows{
		{Table: "letter", Where: `person = $1`, Export: "id kind address state created_at ended_at",
			Erase: `DELETE FROM letter`},
	},
	NoExport: resource.OfServer,
}}
