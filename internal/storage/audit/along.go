package audit

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

type alongKey struct{ actor auth.Principal }

// Along returns a context under which each record of an actor also runs fn, in the same
// transaction. A caller uses it to commit its own rows with a change that another package makes.
func Along(ctx context.Context, actor auth.Principal, fn func(*store.Tx, Event) error) context.Context {
	return context.WithValue(ctx, alongKey{actor}, fn)
}

func runAlong(ctx context.Context, tx *store.Tx, e Event) error {
	if fn, ok := ctx.Value(alongKey{e.Actor}).(func(*store.Tx, Event) error); ok {
		return fn(tx, e)
	}
	return nil
}
