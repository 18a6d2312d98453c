package networks

import (
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "network rules and connection policies",
	Subject: "networks and policies",
	Routes:  "org/network org/policies org/compliance",
	Views:   "org/compliance/devices org/compliance/refusals",
	Actions: "network.update policy.update",
	Export: []resource.Part{
		{Name: "network", Path: "/network"},
		{Name: "connection-policies", Path: "/policies"},
	},
	Import: []resource.Step{
		{Part: "connection-policies", Phase: resource.Types, Restricts: true, Label: resource.Uncounted,
			Apply: resource.Send(http.MethodPatch, "/policies", resource.As[client.Policies])},
		{Part: "network", Phase: resource.Restrictions, Restricts: true, Label: resource.Uncounted,
			Apply: resource.Send(http.MethodPut, "/network", resource.As[client.Network])},
	},
	Config: sections,
}}
