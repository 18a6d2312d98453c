package alert

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// AddressPrefix begins the name of a contact that was made for a bare address. More people may see a name than an address.
const AddressPrefix = "address-"

// IsUnnamed reports whether the contact was made for a bare address, so that its name means nothing to people.
func (c Contact) IsUnnamed() bool {
	return c.Format == Email && c.Address != "" && strings.HasPrefix(c.Name, AddressPrefix)
}

// seesAddresses reports whether somebody may read the contacts' addresses. A pager's address is also its secret.
func seesAddresses(allowed rbac.Set) bool {
	return allowed.Has(rbac.AlertWrite) || allowed.Has(rbac.AuditRead)
}

func (r *Recipient) labelByAddress(allowed rbac.Set) {
	if r.IsUnnamed() && seesAddresses(allowed) {
		r.Label = r.Address
	}
}

// LabelledFor returns the recipients, and labels each unnamed one with its address if the actor may read addresses. The originals are not changed.
func (s *Service) LabelledFor(ctx context.Context, a iam.Actor, org auth.OrgID, all []*Recipient) ([]*Recipient, error) {
	allowed, err := s.Access.AllowedForAll(ctx, a, org)
	if err != nil {
		return nil, err
	}
	labelled := make([]*Recipient, len(all))
	for i, r := range all {
		labelled[i] = new(*r)
		labelled[i].labelByAddress(allowed)
	}
	return labelled, nil
}
