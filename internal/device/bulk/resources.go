package bulk

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "device job",
	Subject: "devices",
	Routes:  "org/device-jobs",
	Actions: "devices.cancel devices.change",
	Tables:  resource.Tables{Org: "device_job device_job_failure"},
	DeviceRows: []resource.DeviceRows{
		{Table: "device_job", Note: "only its id remains"},
		{Table: "device_job_failure", Note: "only its id remains"},
	},
	PersonRows: []resource.PersonRows{{Table: "device_job", Where: resource.ActorIs("maker"), Export: "org created_at"}},
	Export:     []resource.Part{{Name: "device-jobs", Path: "/device-jobs", NoStep: true}},
}}
