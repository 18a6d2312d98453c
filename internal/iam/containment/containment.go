// Package containment defines how, during an incident, a service stops the things that a stolen credential has set up.
package containment

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Way says how containment stops one kind of thing that keeps working after its creator's credential has
// ended. A resource.Opening names the kind. If a kind has no Way, a plan leaves it to a person.
type Way struct {
	// Open reports whether the thing is active. It returns sql.ErrNoRows if it no longer exists.
	Open func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (bool, error)
	// SetDisabled stops the thing reversibly, and Cancel stops it permanently. A Way has at most one of the two, and
	// that function writes exactly one audit record in the name of the actor.
	SetDisabled func(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error
	Cancel      func(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error
	// Loss describes anything that is permanently lost when the thing is disabled.
	Loss string
	// Review says that the thing's past effects remain, so a person must review it too.
	Review bool
	// Users is SQL that selects, as KIND:ID, everything that works through the thing $2 of the organisation $1.
	// These are stopped as if the credential had set them up.
	Users string
}

// Query returns a Way's Open for SQL that takes the organisation and the id.
func Query(q string) func(context.Context, *store.Tx, auth.OrgID, string) (bool, error) {
	return func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (bool, error) {
		return store.Value[bool](ctx, tx, q, org, id)
	}
}

// Ways has the Way of each kind.
type Ways map[string]Way

// Reason is shown to whoever is stopped, so it does not reveal the incident's title.
const Reason = "suspended during an incident"
