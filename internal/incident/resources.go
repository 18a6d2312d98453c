package incident

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:       "incident",
	Subject:    "incidents",
	Routes:     "/incidents /reach",
	Actions:    "incident.close incident.note incident.open incident.set incident.step incident.undo incident.update",
	Tables:     resource.Tables{Swept: "incident incident_entry"},
	DeviceRows: []resource.DeviceRows{{Table: "incident", Note: "they remain"}},
	PersonRows: []resource.PersonRows{
		{Table: "incident", Where: resource.ActorIs("leader"), Export: "org opened_at"},
		{Table: "incident_entry", Where: resource.ActorIs("author"), Export: "org at"},
	},
	LeftOut: "incidents",
}, {
	Name:     "server notice",
	Subject:  "incidents",
	Routes:   "/server/notices",
	Actions:  "notice.create notice.delete",
	Tables:   resource.Tables{Server: "server_notice"},
	NoExport: resource.OfServer,
}}
