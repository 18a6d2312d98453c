package records

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Service is a service account: who stands behind the API keys of a program, in
// place of a person. It does not sign in itself, and stays when people leave.
type Service struct {
	Org         auth.OrgID
	ID          string
	Description string
	Role        string // what its API keys may do at most
	Limited     bool   // to the devices in Groups
	Groups      []string
	Disabled    bool
	Created     time.Time

	KeepsLimit       bool // a change does not name Limited and Groups
	KeepsDescription bool // nor the description
}

// ServiceColumns lists the columns of one service, in the order ScanRow reads them.
const ServiceColumns = `org, id, description, role, limited, disabled, created_at`

// ScanRow reads the value from a database row.
func (s *Service) ScanRow(row store.Scanner) error {
	return row.Scan(&s.Org, &s.ID, &s.Description, &s.Role, &s.Limited, &s.Disabled, store.UnixTime(&s.Created))
}

// Principal returns the identity of the service account.
func (s Service) Principal() auth.Principal {
	return auth.Principal{Org: s.Org, Kind: auth.Service, ID: s.ID}
}

// Rights reads what the service account may do.
func (s Service) Rights(ctx context.Context, tx *store.Tx) (rbac.Rights, error) {
	set, err := roleSet(ctx, tx, s.Org, s.Role)
	return rbac.Rights{Set: set, Limited: s.Limited, Groups: s.Groups}, err
}

// Detail describes a service account for the audit record.
func (s Service) Detail() map[string]any {
	return map[string]any{"role": s.Role, "limited": s.Limited, "groups": strings.Join(s.Groups, " "), "description": s.Description}
}

func noService(id string) error {
	return errs.E(errs.NotFound, "service account %q not found", iam.Clip(id))
}

// ReadService reads one service from the store.
func ReadService(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Service, error) {
	const q = `SELECT ` + ServiceColumns + ` FROM service_account WHERE org = $1 AND id = $2`
	s, err := iam.One[Service](tx.QueryRowContext(ctx, q, org, id), noService(id))
	if err == nil && s.Limited {
		s.Groups, err = readGroupsOf(ctx, tx, s.Principal())
	}
	return s, err
}
