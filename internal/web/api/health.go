package api

import (
	"errors"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// healthz says that the process answers.
func (s *server) healthz(w http.ResponseWriter, _ *http.Request) { text(w, "ok\n") }

// readyz says that the server can do its work, or the reason that anybody may read. Its log has the cause.
func (s *server) readyz(w http.ResponseWriter, r *http.Request) {
	if err := s.ready(r.Context()); err != nil {
		detail, cause := "the server is not ready", err
		if reason := errs.Message(err); reason != "" {
			detail, cause = detail+": "+reason, errors.Unwrap(err)
		}
		s.problem(r.Context(), errs.Wrap(errs.Unavailable, cause, detail)).write(w)
		return
	}
	text(w, "ready\n")
}

// caPEM gives out the certificates with which clients check the server.
func (s *server) caPEM(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/x-pem-file")
	w.Header().Set("Content-Disposition", `attachment; filename="keepmq-ca.pem"`)
	_, _ = w.Write(s.authorities.RootPEM())
}

func (s *server) document(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/openapi+json")
	openapi, _ := s.documents()
	_, _ = w.Write(openapi)
}

func text(w http.ResponseWriter, s string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte(s))
}
