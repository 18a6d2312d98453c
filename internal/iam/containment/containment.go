// Package containment is how a service lets an incident stop what a stolen credential has set up.
package containment

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Way says how containment stops one kind of thing that outlasts the credential which set it
// up. A resource.Opening names the kind. A plan leaves a kind without a Way to a person.
type Way struct {
	// Open reports whether the thing is at work. It returns sql.ErrNoRows for one that is gone.
	Open func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (bool, error)
	// SetDisabled stops it so that this can be undone, and Cancel for good. A Way has at most
	// one of them, which writes exactly one audit record as a.
	SetDisabled func(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error
	Cancel      func(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error
	// Loss says what disabling it loses for good, if anything.
	Loss string
	// Review says that what it has done so far stays, so a person must look at it too.
	Review bool
	// Users is SQL that selects, as KIND:ID, what works through the thing $2 of the organisation $1.
	// Those are stopped as if the credential had set them up.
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

// Reason is told to whoever is stopped, so it does not give away the incident's title.
const Reason = "suspended during an incident"
