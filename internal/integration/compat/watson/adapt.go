package watson

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A handler answers the calls of one route.
type handler = func(context.Context, *compat.Call) (any, error)

// withBody returns the handler that decodes the request's body and passes it to next.
func withBody[B any](next func(context.Context, *compat.Call, B) (any, error)) handler {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		var in B
		if err := c.Read(&in); err != nil {
			return nil, err
		}
		return next(ctx, c, in)
	}
}

// An itemMethod is a service's method that takes the organisation and the id of one of its items.
type itemMethod[R any] = func(context.Context, iam.Actor, auth.OrgID, string) (R, error)

// byID makes a handler of a method, to which it passes the path parameter param. The function show converts the result.
func byID[R, T any](param string, method itemMethod[R], show func(R) T) handler {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		result, err := method(ctx, c.Actor, c.Org, c.Path(param))
		return reply(result, err, show)
	}
}

// doByID is byID for a method without a result.
func doByID(param string, method func(context.Context, iam.Actor, auth.OrgID, string) error) handler {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		return nil, method(ctx, c.Actor, c.Org, c.Path(param))
	}
}

// reply answers with a service's error, or else with its converted result.
func reply[R, T any](result R, err error, show func(R) T) (any, error) {
	if err != nil {
		return nil, err
	}
	return show(result), nil
}
