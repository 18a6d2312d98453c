package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

// This file builds the plain commands of an organisation's resources from the client's
// methods. A command with more steps is written out, with withOrg and answerOf; team.go has both kinds.

// op names an operation of the API as a method expression, as in op.ListTeams.
type op = *client.Client

// The shapes of operations on an organisation's resources.
type (
	listOp[L any]     = func(api op, ctx context.Context, org string) (L, error)
	pagedOp[Q, L any] = func(api op, ctx context.Context, org string, query Q) (L, error)
	showOp[T any]     = func(api op, ctx context.Context, org, name string) (T, error)
	setOp[In, T any]  = func(api op, ctx context.Context, org, name string, in In) (T, error)
	actionOp          = func(api op, ctx context.Context, org, name string) error
)

// pageQuery is satisfied by the queries that choose a page and nothing else.
type pageQuery interface {
	~struct {
		Limit int64
		After string
	}
}

// newCommand begins a command. Add its help and its flags, and finish it with withOrg,
// withServer or withRun.
func newCommand(use, short string, arguments cobra.PositionalArgs) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: arguments}
}

// withRun sets the function that c runs. Use it for a command that needs no server, or that checks its input
// before it looks for a server.
func withRun(c *cobra.Command, run func(ctx context.Context, a []string) error) *cobra.Command {
	c.RunE = func(c *cobra.Command, a []string) error { return run(c.Context(), a) }
	return c
}

// A runFunc is the body of a command. It runs after the server has been chosen.
type runFunc func(ctx context.Context, r *remote, a []string) error

// withServer sets the function that c runs, for a command that needs a server.
func (e *env) withServer(c *cobra.Command, run runFunc) *cobra.Command {
	return withRun(c, func(ctx context.Context, a []string) error {
		r, err := e.remote()
		if err != nil {
			return err
		}
		return run(ctx, r, a)
	})
}

// withOrg sets the function that c runs, for a command in the selected organisation. run gets the organisation as r.org.
func (e *env) withOrg(c *cobra.Command, run runFunc) *cobra.Command {
	return withRun(c, func(ctx context.Context, a []string) error {
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		return run(ctx, r, a)
	})
}

// listCommand prints a list that has no pages.
func listCommand[L anyList[T], T any](e *env, use, short string, get listOp[L], head []string, row func(T) []string) *cobra.Command {
	c := newCommand(use, short, args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return listOf(get(r.api(), ctx, r.org)).print(e, head, row)
	})
}

// pagedCommand prints the page of a list that --limit and --after choose.
func pagedCommand[Q pageQuery, L anyList[T], T any](
	e *env, use, short string, get pagedOp[Q, L], head []string, row func(T) []string,
) *cobra.Command {
	var limit int64
	var after string
	c := newCommand(use, short, args(0, 0))
	pageFlags(c, &limit, &after)
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return listOf(get(r.pagedAPI(), ctx, r.org, Q{Limit: limit, After: after})).printPage(e, head, row)
	})
}

// showCommand calls an operation without a body for the resource that its argument names, and prints the response.
func showCommand[T any](e *env, use, short string, get showOp[T], print func(T) error) *cobra.Command {
	c := newCommand(use, short, args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(get(r.api(), ctx, r.org, a[0])).print(e, print)
	})
}

// setCommand sends the request in for the resource that its argument names. The caller may bind flags to the request's fields.
func setCommand[In, T any](e *env, use, short string, set setOp[In, T], in *In, print func(T) error) *cobra.Command {
	c := newCommand(use, short, args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(set(r.api(), ctx, r.org, a[0], *in)).print(e, print)
	})
}

// actionCommand runs an operation that has no response body. It then prints the format done, with the command's argument for %s.
func actionCommand(e *env, use, short string, act actionOp, done string) *cobra.Command {
	c := newCommand(use, short, args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := act(r.api(), ctx, r.org, a[0]); err != nil {
			return err
		}
		return e.done(done, a[0])
	})
}

// deleteCommand deletes the resource that its argument names, after asking.
func deleteCommand(e *env, use, short string, remove actionOp, noun string) *cobra.Command {
	return deleteCommandSaying(e, use, short, remove, noun, "Deleted "+noun+" %s.")
}

// deleteCommandSaying is deleteCommand with a custom final message, in which %s is the argument.
func deleteCommandSaying(e *env, use, short string, remove actionOp, noun, done string) *cobra.Command {
	c := newCommand(use, short, args(1, 1))
	yes := yesFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := e.sure(*yes, noun+" "+a[0]); err != nil {
			return err
		}
		if err := remove(r.api(), ctx, r.org, a[0]); err != nil {
			return err
		}
		return e.done(done, a[0])
	})
}
