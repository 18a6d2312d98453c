package servercert

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "the server's own certificate",
	Subject:  "certificates",
	Routes:   "/server/certificates",
	Actions:  "certificate.acme",
	Tables:   resource.Tables{Server: "acme_cache"},
	NoExport: resource.OfServer,
}}
