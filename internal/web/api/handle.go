package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/iam"
)

// A handler does one operation for one caller. Its input is checked against the
// document, and its error is translated in one place.
type handler[I, O any] func(ctx context.Context, actor iam.Actor, in *I) (*O, error)

// An action is a handler that answers with no content.
type action[I any] func(ctx context.Context, actor iam.Actor, in *I) error

func (do action[I]) handle(ctx context.Context, actor iam.Actor, in *I) (*nothing, error) {
	return nil, do(ctx, actor, in)
}

// A router takes the operations that the functions below register. All need a caller, except those of open and openEnd.
type router struct {
	*server
	api huma.API
}

func get[I, O any](r router, path, id, summary string, h handler[I, O]) {
	register(r, http.MethodGet, path, id, summary, http.StatusOK, true, h)
}

// single is get for one thing that can be changed: its answer has a tag.
// It must be registered before the operations that change the same path.
func single[I, O any](r router, path, id, summary string, h handler[I, O]) {
	r.tagged[path] = true
	register(r, http.MethodGet, path, id, summary, http.StatusOK, true, h)
}

func create[I, O any](r router, path, id, summary string, h handler[I, O]) {
	register(r, http.MethodPost, path, id, summary, http.StatusCreated, true, h)
}

func act[I, O any](r router, path, id, summary string, h handler[I, O]) {
	register(r, http.MethodPost, path, id, summary, http.StatusOK, true, h)
}

func update[I, O any](r router, path, id, summary string, h handler[I, O]) {
	register(r, http.MethodPatch, path, id, summary, http.StatusOK, true, h)
}

func replace[I, O any](r router, path, id, summary string, h handler[I, O]) {
	register(r, http.MethodPut, path, id, summary, http.StatusOK, true, h)
}

func remove[I any](r router, path, id, summary string, do action[I]) {
	register(r, http.MethodDelete, path, id, summary, http.StatusNoContent, true, do.handle)
}

func end[I any](r router, path, id, summary string, do action[I]) {
	register(r, http.MethodPost, path, id, summary, http.StatusNoContent, true, do.handle)
}

func open[I, O any](r router, path, id, summary string, h handler[I, O]) {
	register(r, http.MethodPost, path, id, summary, http.StatusOK, false, h)
}

// openEnd is end for an operation that needs no caller.
func openEnd[I any](r router, path, id, summary string, do action[I]) {
	register(r, http.MethodPost, path, id, summary, http.StatusNoContent, false, do.handle)
}

// nothing is the answer of an operation that has none.
type nothing struct{}

func register[I, O any](r router, method, path, id, summary string, status int, secured bool, h handler[I, O]) {
	huma.Register(r.api, r.operation(method, path, id, summary, status, secured), func(ctx context.Context, in *I) (*O, error) {
		ctx, cancel := context.WithTimeout(ctx, maxTime)
		defer cancel()
		if err := r.lookUp(ctx, in); err != nil {
			r.noteDenied(ctx, err)
			return nil, r.problem(ctx, err)
		}
		out, err := h(ctx, actorOf(ctx), in)
		if err != nil {
			r.noteDenied(ctx, err)
			return nil, r.problem(ctx, err)
		}
		return out, nil
	})
}

// A namedInput may have a name where its handler needs an id. lookUp replaces the one with the other.
type namedInput interface {
	lookUp(context.Context, *server) error
}

func (s *server) lookUp(ctx context.Context, in any) error {
	named, ok := in.(namedInput)
	if !ok {
		return nil
	}
	return named.lookUp(ctx, s)
}

// operation is apart from register, which is generic and so compiled once for each route.
func (s *server) operation(method, path, id, summary string, status int, secured bool) huma.Operation {
	op := huma.Operation{
		OperationID: id, Method: method, Path: path, Summary: summary, DefaultStatus: status,
		MaxBodyBytes: bodyOf(path).limit, BodyReadTimeout: maxTime, Tags: []string{subjectOf(path).name},
		Middlewares: huma.Middlewares{s.sized},
		Errors: []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound,
			http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
			http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusServiceUnavailable},
	}
	switch {
	case secured:
		op.Security = []map[string][]string{{"person": {}}, {"application": {}}}
		op.Middlewares = huma.Middlewares{s.authenticate, s.sized, checkQuery}
		if method == http.MethodGet {
			s.completeRead(&op)
		} else {
			s.completeChange(&op)
		}
	case path == "/renew":
		op.Security = []map[string][]string{{"device": {}}}
	default:
		op.Security = []map[string][]string{} // said, and not forgotten
	}
	return op
}

// completeRead adds what all authenticated reads share.
func (s *server) completeRead(op *huma.Operation) {
	op.Middlewares = append(op.Middlewares, s.warnOfCondition)
	if s.tagged[op.Path] {
		op.Middlewares = append(op.Middlewares, s.tag)
		op.Responses = tagResponse()
	}
	op.Middlewares = append(op.Middlewares, sendWarnings)
}

// completeChange adds what all authenticated changes share.
func (s *server) completeChange(op *huma.Operation) {
	if op.Method == http.MethodPost {
		op.Middlewares = append(op.Middlewares, s.repeatable)
		op.Parameters = append(op.Parameters, keyParam())
	}
	if s.tagged[strings.TrimSuffix(op.Path, changeSuffix)] {
		s.conditional[op.Method+" "+base+op.Path] = true
		op.Middlewares = append(op.Middlewares, s.unchanged)
		op.Parameters = append(op.Parameters, matchParam())
		op.Errors = append(op.Errors, http.StatusPreconditionFailed)
	}
	op.Middlewares = append(op.Middlewares, s.checkBody, sendWarnings)
}
