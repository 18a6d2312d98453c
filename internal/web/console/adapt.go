package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A route declares the value that its handler needs first, as in with(s.formOrg, s.changeTeam) or with(s.frame,
// s.teams). If a handler must check something before that value is loaded, it loads the value itself.

// A handler answers the request of somebody who is signed in.
type handler = func(http.ResponseWriter, *http.Request, iam.Actor) error

// A handlerWith is a handler that takes one more argument.
type handlerWith[T any] = func(http.ResponseWriter, *http.Request, iam.Actor, T) error

// with returns the handler that calls load, and passes its result to next unless it fails.
func with[T any](load func(*http.Request, iam.Actor) (T, error), next handlerWith[T]) handler {
	return func(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
		loaded, err := load(r, actor)
		if err != nil {
			return err
		}
		return next(w, r, actor, loaded)
	}
}

// formOrg returns the organisation that the posted form names.
func (s *server) formOrg(r *http.Request, actor iam.Actor) (records.Org, error) {
	return s.org(r, actor, r.PostFormValue("org"))
}

// queryOrg returns the organisation that the query string names.
func (s *server) queryOrg(r *http.Request, actor iam.Actor) (records.Org, error) {
	return s.org(r, actor, r.URL.Query().Get("org"))
}
