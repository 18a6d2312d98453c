package orgs

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "organisation",
	Subject: "organisations",
	Routes:  "/orgs org/partitions org/restart org/reset org/export org/import /api/v0002 /api/instances /cloudmqtt/api/instance",
	Views:   "org/export org/export/with-secrets org/partitions",
	Actions: `installation.create installation.reissue org.create org.delete org.disable org.enable org.home org.reset
		org.partitions org.restart org.second_factor org.update`,
	Opens:      []resource.Opening{{Kind: "export", Actions: "org.export", Containment: resource.OwnSteps}},
	Tables:     resource.Tables{Org: "history_setting kept_answer org", Server: "retired_org", Kept: "installation"},
	References: []resource.Reference{{Column: "installation.device_type", Harmless: "it only remembers the first device"}},
	DeviceRows: []resource.DeviceRows{{Table: "installation", Note: "only its id remains"}},
	Export:     []resource.Part{{Name: "organisation", NoStep: true}},
}}
