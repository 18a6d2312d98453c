package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/iam"
)

// A handler does one operation for one caller. Its input is checked against the
// document, and its error is translated in one place.
type handler[I, O any] func(ctx context.Context, actor iam.Actor, in *I) (*O, error)

func get[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	register(s, a, http.MethodGet, path, id, summary, http.StatusOK, true, h)
}

// single is get for one thing that can be changed: its answer has a tag.
func single[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	s.tagged[path] = true
	register(s, a, http.MethodGet, path, id, summary, http.StatusOK, true, h)
}

func create[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	register(s, a, http.MethodPost, path, id, summary, http.StatusCreated, true, h)
}

func act[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	register(s, a, http.MethodPost, path, id, summary, http.StatusOK, true, h)
}

func update[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	register(s, a, http.MethodPatch, path, id, summary, http.StatusOK, true, h)
}

func replace[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	register(s, a, http.MethodPut, path, id, summary, http.StatusOK, true, h)
}

func remove[I any](s *server, a huma.API, path, id, summary string, h func(context.Context, iam.Actor, *I) error) {
	register(s, a, http.MethodDelete, path, id, summary, http.StatusNoContent, true,
		func(ctx context.Context, actor iam.Actor, in *I) (*nothing, error) {
			return nil, h(ctx, actor, in)
		})
}

func end[I any](s *server, a huma.API, path, id, summary string, h func(context.Context, iam.Actor, *I) error) {
	register(s, a, http.MethodPost, path, id, summary, http.StatusNoContent, true,
		func(ctx context.Context, actor iam.Actor, in *I) (*nothing, error) {
			return nil, h(ctx, actor, in)
		})
}

func open[I, O any](s *server, a huma.API, path, id, summary string, h handler[I, O]) {
	register(s, a, http.MethodPost, path, id, summary, http.StatusOK, false, h)
}

// nothing is the answer of an operation that has none.
type nothing struct{}

func register[I, O any](s *server, a huma.API, method, path, id, summary string, status int, secured bool, h handler[I, O]) {
	huma.Register(a, s.operation(method, path, id, summary, status, secured), func(ctx context.Context, in *I) (*O, error) {
		ctx, cancel := context.WithTimeout(ctx, maxTime)
		defer cancel()
		out, err := h(ctx, actorOf(ctx), in)
		if err != nil {
			s.noteDenied(ctx, err)
			return nil, s.problem(ctx, err)
		}
		return out, nil
	})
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
		op.Middlewares = huma.Middlewares{s.authenticate, s.sized}
		switch {
		case method == http.MethodPost:
			op.Middlewares = append(op.Middlewares, s.repeatable)
			op.Parameters = []*huma.Param{keyParam()}
		case s.tagged[path] && method == http.MethodGet:
			op.Middlewares = append(op.Middlewares, s.tag)
			op.Responses = tagResponse()
		case s.tagged[path]:
			op.Middlewares = append(op.Middlewares, s.unchanged)
			op.Parameters = []*huma.Param{matchParam()}
			op.Errors = append(op.Errors, http.StatusPreconditionFailed)
		}
	case path == "/renew":
		op.Security = []map[string][]string{{"device": {}}}
	default:
		op.Security = []map[string][]string{} // said, and not forgotten
	}
	return op
}
