package iam

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Reach is the most that a route, an automation or a link may do, whoever owns it. It is a setting of that item:
// it grows neither with the owner's rights nor with a new owner. Its JSON is part of the stored format.
type Reach struct {
	Parts []ReachPart `json:"parts"`
	// Groups has the creation time of each group in Parts, in microseconds. A later group of the same name is not meant.
	Groups map[string]int64 `json:"groups,omitempty"`
}

// A ReachPart is rbac.Rights with the names of its permissions.
type ReachPart struct {
	Permissions string   `json:"permissions"`
	Limited     bool     `json:"limited,omitempty"`
	Groups      []string `json:"groups,omitempty"`
}

// Held returns the rights that r stands for, with the groups that may have been deleted since.
func (r *Reach) Held() rbac.Held {
	held := make(rbac.Held, len(r.Parts))
	for i, part := range r.Parts {
		held[i] = rbac.Rights{Set: rbac.Stored(part.Permissions), Limited: part.Limited, Groups: slices.Clone(part.Groups)}
	}
	return held
}

// A Comparison runs a change, and refuses it if the state afterwards differs from the one before in a way that is not allowed.
type Comparison func(ctx context.Context, tx *store.Tx, change func() error) error

type comparisonKey struct{}

// WithComparison returns a context whose changes all run inside compare.
func WithComparison(ctx context.Context, compare Comparison) context.Context {
	return context.WithValue(ctx, comparisonKey{}, compare)
}

// compared returns fn inside the Comparison of ctx, if that has one.
func compared(ctx context.Context, fn func(*store.Tx) ([]Effect, error)) func(*store.Tx) ([]Effect, error) {
	compare, found := ctx.Value(comparisonKey{}).(Comparison)
	if !found {
		return fn
	}
	return func(tx *store.Tx) (did []Effect, err error) {
		err = compare(ctx, tx, func() (err error) {
			did, err = fn(tx)
			return err
		})
		return did, err
	}
}
