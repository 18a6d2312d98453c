package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The adapters in this file make a handler of a service's method, and are named after the arguments that they
// pass to it. The service checks the permission. The function show turns its result R into the output type T,
// so a field reaches the caller only if T has it. An operation that needs more has a handler of its own.

// An itemInput names one item of an organisation.
type itemInput interface {
	org() auth.OrgID
	id() string
}

// byCaller adapts a method that takes only the caller.
func byCaller[R, T any](call func(context.Context, iam.Actor) (R, error), show func(R) T) handler[struct{}, body[T]] {
	return func(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[T], error) {
		result, err := call(ctx, actor)
		return reply(result, err, show)
	}
}

// byOrg adapts a method that takes the organisation.
func byOrg[R, T any](call func(context.Context, iam.Actor, auth.OrgID) (R, error), show func(R) T) handler[InOrg, body[T]] {
	return func(ctx context.Context, actor iam.Actor, in *InOrg) (*body[T], error) {
		result, err := call(ctx, actor, in.org())
		return reply(result, err, show)
	}
}

// An orgMethod is a service's method that takes the organisation and one more argument.
type orgMethod[A, R any] = func(context.Context, iam.Actor, auth.OrgID, A) (R, error)

// byBody adapts a method that takes the organisation and the request's body. A caller can set every field of B.
func byBody[B, R, T any](call orgMethod[B, R], show func(R) T) handler[inOrgBody[B], body[T]] {
	return func(ctx context.Context, actor iam.Actor, in *inOrgBody[B]) (*body[T], error) {
		result, err := call(ctx, actor, in.org(), in.Body)
		return reply(result, err, show)
	}
}

// byID adapts a method that takes the organisation and the id that the input I has.
func byID[I itemInput, R, T any](call orgMethod[string, R], show func(R) T) handler[I, body[T]] {
	return func(ctx context.Context, actor iam.Actor, in *I) (*body[T], error) {
		result, err := call(ctx, actor, (*in).org(), (*in).id())
		return reply(result, err, show)
	}
}

// doByID is byID for a method without a result.
func doByID[I itemInput](call func(context.Context, iam.Actor, auth.OrgID, string) error) action[I] {
	return func(ctx context.Context, actor iam.Actor, in *I) error {
		return call(ctx, actor, (*in).org(), (*in).id())
	}
}

// byDevice adapts a method that takes the organisation, and a device's type and id.
func byDevice[R, T any](
	call func(context.Context, iam.Actor, auth.OrgID, string, string) (R, error), show func(R) T,
) handler[InDevice, body[T]] {
	return func(ctx context.Context, actor iam.Actor, in *InDevice) (*body[T], error) {
		typ, id := in.id()
		result, err := call(ctx, actor, in.org(), typ, id)
		return reply(result, err, show)
	}
}

// byPage adapts a method that returns a page of one of the organisation's lists.
func byPage[R, T any](
	call func(context.Context, iam.Actor, auth.OrgID, iam.Page) ([]R, string, error), show func(R) T,
) handler[inOrgPage, body[list[T]]] {
	return func(ctx context.Context, actor iam.Actor, in *inOrgPage) (*body[list[T]], error) {
		page, next, err := call(ctx, actor, in.org(), in.page())
		return replyPage(page, next, err, show)
	}
}

// listOf returns the conversion of a whole list, given that of one item.
func listOf[R, T any](show func(R) T) func([]R) list[T] {
	return func(all []R) list[T] { return newList(all, "", show).Body }
}

// same is the conversion for a type that a service declares as its output. Name T in a route.
func same[T any](x T) T { return x }

// reply answers with a service's error, or else with its converted result.
func reply[R, T any](result R, err error, show func(R) T) (*body[T], error) {
	if err != nil {
		return nil, err
	}
	return &body[T]{Body: show(result)}, nil
}

// replyPage is reply for one page of a list.
func replyPage[R, T any](page []R, next string, err error, show func(R) T) (*body[list[T]], error) {
	if err != nil {
		return nil, err
	}
	return newList(page, next, show), nil
}
