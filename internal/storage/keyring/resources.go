package keyring

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "encryption key",
	Subject: "encryption",
	Routes:  "/server/keys /server/move-key org/key",
	Views:   "org/key",
	Actions: "encryption.rotate encryption.rotate-org",
	Opens:   []resource.Opening{{Kind: "key-service", Actions: "encryption.protect", Containment: resource.OwnSteps}},
	Tables:  resource.Tables{Server: "data_key"},
	LeftOut: "private keys, and secrets for other systems",
}}
