package mailserver

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "mail server",
	Subject:  "e-mail",
	Routes:   "/server/mail",
	Actions:  "mail.delete mail.test",
	Opens:    []resource.Opening{{Kind: "mail-server", Actions: "mail.set", Containment: resource.Stop}},
	Tables:   resource.Tables{Server: "mail_server"},
	NoExport: resource.OfServer,
}}

// Ways returns how containment removes a mail server. What was sent through it needs a review.
func (s *Service) Ways() containment.Ways {
	isStored := func(ctx context.Context, tx *store.Tx, _ auth.OrgID, server string) (bool, error) {
		x, err := s.read(ctx, tx)
		return x.Server == server, err
	}
	remove := func(ctx context.Context, a iam.Actor, _ auth.OrgID, _ string) error { return s.Delete(ctx, a) }
	return containment.Ways{"mail-server": {Open: isStored, Cancel: remove, Review: true}}
}
