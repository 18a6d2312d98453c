package refusals

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "refusal",
	Subject: "explanations",
	Routes:  "/server/refusals org/explain org/readers org/refusals",
	Views:   "/server/refusals org/explain org/readers org/refusals org/refusals/*",
	Actions: `refuse.attempts refuse.certificate refuse.clone refuse.credential refuse.disabled refuse.enrolment
		refuse.limit refuse.malformed refuse.network refuse.organisation refuse.permission refuse.policy
		refuse.publish refuse.receive refuse.renewal refuse.rights refuse.rule refuse.session refuse.unchecked`,
	Tables:   resource.Tables{Org: "refused_connect"},
	NoExport: "the owner is told so together with traces",
}}
