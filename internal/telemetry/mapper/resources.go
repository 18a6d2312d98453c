package mapper

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "decoder state",
	Tables:   resource.Tables{Device: "decoder_state"},
	NoExport: "a decoder learns it again from what devices send",
}}
