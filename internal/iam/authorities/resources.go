package authorities

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "an organisation's own CA",
	Subject: "certificates",
	Routes:  "org/authorities watson/authentication/cacertificates",
	Actions: "authority.delete authority.update",
	Opens: []resource.Opening{
		{Kind: "authority", Actions: "authority.create authority.prove authority.vouch", Containment: resource.Stop},
	},
	Decisions: []decision.Rule{
		{Table: "client_authority", Key: "id", Follow: "revoked list_version types most name_source", Restrict: "!active !register_users",
			Deleted: decision.Disable, Noun: "certificate authority", Label: "name"},
		{Table: "client_status", Key: "authority serial", Follow: "revoked ends_at cert_ends", Until: "cert_ends", Add: true, When: "ROW.revoked",
			Deleted: decision.Forget, Parents: []decision.Parent{{Table: "client_authority", Key: "id", Columns: "authority"}}},
	},
	Tables: resource.Tables{
		Device: "client_certificate",
		Org:    "client_authority client_authority_key client_authority_past client_list client_status",
	},
	References: []resource.Reference{
		{Column: "client_authority.types", Harmless: "its certificates may name every device of the organisation anyway"},
	},
	DeviceRows: []resource.DeviceRows{
		{Table: "client_authority", Note: "the subject is the authority's"},
		{Table: "client_authority_past", Note: "the subject is the authority's"},
	},
	Export: []resource.Part{{Name: "authorities", Path: "/authorities"}},
	Import: []resource.Step{
		// It must not admit anybody yet, because an export does not include its revocations.
		{Part: "authorities", Phase: resource.Trust, Name: "{name}", Creates: true,
			Apply: resource.Send(http.MethodPost, "/authorities",
				resource.Fields("certificate", "identity", "most", "name", "register_users", "types", "unchecked"))},
	},
	ToDo: []resource.Reminder{
		{Part: "authorities", Text: "Upload the revocation lists of your own CAs (%d), then prove that they are yours: keepmq authority"},
	},
}}

// Ways returns how containment stops CAs.
func (r *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT active FROM client_authority WHERE org = $1 AND id = $2`)
	return containment.Ways{"authority": {Open: open, SetDisabled: r.setAuthorityDisabled}}
}

func (r *Service) setAuthorityDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	_, err := r.UpdateAuthority(ctx, a, org, id, AuthorityChange{Active: new(!disabled)})
	return err
}
