package devices

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Dependent stores something that must change together with devices and groups. It is called inside
// the transaction, before the change is made. An error undoes the change.
type Dependent interface {
	// ChangingGroup says that devices join a group and leave it. All leave before the group or they themselves are deleted.
	ChangingGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, group string, in, out []records.DeviceName) error
	DeletingDevice(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName) error
}

// AddDependent has d take part in all later changes. Call it before the Service is used.
func (r *Service) AddDependent(d Dependent) { r.dependents = append(r.dependents, d) }

func (r *Service) tellDependents(tell func(Dependent) error) error {
	for _, d := range r.dependents {
		if err := tell(d); err != nil {
			return err
		}
	}
	return nil
}

// ownGroupUses are the uses of groups within iam, as for AddGroupUse.
var ownGroupUses = []string{
	`SELECT 1 FROM resource_group_holder WHERE org = $1 AND group_id = $2`,
	`SELECT 1 FROM gateway_credential_group WHERE org = $1 AND group_id = $2`,
	`SELECT 1 FROM invitation WHERE org = $1 AND replace(' ' || group_ids || ' ', ' ' || $2 || ' ', '') <> ' ' || group_ids || ' '`,
}

// AddGroupUse adds a query that has a row if access or settings depend on the group $2 of the organisation $1.
// Call it before the Service is used.
func (r *Service) AddGroupUse(query string) { r.groupUses = append(r.groupUses, query) }

// inUse returns the moves of those groups on which access or settings depend.
func (r *Service) inUse(ctx context.Context, tx *store.Tx, org auth.OrgID, moves []groupMove) ([]groupMove, error) {
	query := `SELECT EXISTS (` + strings.Join(slices.Concat(ownGroupUses, r.groupUses), " UNION ALL ") + `)`
	var used []groupMove
	for _, m := range moves {
		isUsed, err := store.Value[bool](ctx, tx, query, org, m.group)
		if err != nil {
			return nil, fmt.Errorf("look for the uses of a group: %w", err)
		}
		if isUsed {
			used = append(used, m)
		}
	}
	return used, nil
}
