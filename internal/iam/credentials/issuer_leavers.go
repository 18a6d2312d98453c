package credentials

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ChosenIssuers returns how the removal of a member finds and disables the token issuers whose keys, or whose address for keys, they chose.
// Whoever has those keys can sign a token for any client.
func (r *Service) ChosenIssuers() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.IssuerRead), Write: rbac.Of(rbac.IssuerWrite), ListSeen: listChosenIssuers, Renew: r.disableChosenIssuer}
}

func listChosenIssuers(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	names, err := store.Column[string](ctx, tx, `SELECT name FROM issuer WHERE org = $1 ORDER BY name`, org)
	if err != nil {
		return nil, errs.While("list issuers", err)
	}
	return owners.Admitters(ctx, tx, org, "issuer", names)
}

func (r *Service) disableChosenIssuer(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	i, err := readIssuer(ctx, tx, e.Org, b.ID)
	if err != nil {
		return secret.String{}, err
	}
	i.Disabled, i.Changed = true, r.core.Now()
	i.Version++
	e.Action, e.Target, e.Detail, e.Issuers, e.Affected = "issuer.update", i.Name, i.detail(), true, clientsOf(i.Org, i.Name)
	e.Detail[access.Readdressed] = false
	return secret.String{}, updateIssuer(ctx, tx, &i)
}
