package hostnames

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "server certificate",
	Subject: "certificates",
	Routes:  "org/server-certificates org/server-names",
	Actions: "server-certificate.delete server-certificate.request server-name.give server-name.take",
	Opens: []resource.Opening{
		{Kind: "server-certificate", Actions: "server-certificate.upload server-certificate.complete", Containment: resource.Review},
	},
	Tables: resource.Tables{Org: "org_server_certificate org_server_name"},
	Export: []resource.Part{{Name: "server-certificates", Path: "/server-certificates"}},
	ToDo: []resource.Reminder{
		{Part: "server-certificates", Text: "Add the server certificates (%d) again: keepmq server-certificate"},
	},
}}
