package caremote

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "link to a separate CA",
	Actions:  "ca.forget ca.join ca.unpair",
	Opens:    []resource.Opening{{Kind: "node", Actions: "ca.invite ca.pair", Containment: resource.Review}},
	Tables:   resource.Tables{Server: "ca_forgotten ca_identity ca_invitation ca_link ca_peer"},
	NoExport: resource.OfServer,
}}
