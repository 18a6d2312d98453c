package access

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Checker has the methods of a Guard that packages outside iam may call.
type Checker interface {
	Exists(ctx context.Context, p auth.Principal) (bool, error)
	May(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission, scope rbac.Scope) error
	Topics(ctx context.Context, org auth.OrgID) (*mapping.Table, error)
	Permissions
	Receivers
	Dependents
	Reaches
}

// Permissions has the methods that list what an actor may do.
type Permissions interface {
	Allowed(ctx context.Context, a iam.Actor, org auth.OrgID) (rbac.Set, error)
	AllowedForAll(ctx context.Context, a iam.Actor, org auth.OrgID) (rbac.Set, error)
	HasRights(ctx context.Context, a iam.Actor, org auth.OrgID) (bool, error)
}

// Receivers has the methods that decide who may receive readings and alerts.
type Receivers interface {
	Receivable(ctx context.Context, a iam.Actor, org auth.OrgID) (DeviceSet, error)
	MayReceiveFrom(ctx context.Context, a iam.Actor, org auth.OrgID, d records.DeviceName) error
	AlertReader(ctx context.Context, org auth.OrgID, person string) (AlertRecipient, error)
}

// Dependents tells callers what depends on the things that they remove, as far as they may know.
type Dependents interface {
	SetReferences(all resource.References)
	References() resource.References
	AddBelongings(handlers ...*Handler)
	OnOwnerAlert(raise OwnerAlertFunc)
	WarnOfDependents(ctx context.Context, tx *store.Tx, a iam.Actor, removal resource.Removal) error
}
