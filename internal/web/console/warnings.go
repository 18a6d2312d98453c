package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A warningsPage lists the side effects of a change that has been saved.
type warningsPage struct {
	frame
	Warnings []string
	Next     string // the address to go on to
}

// collectWarnings returns a request whose changes keep their warnings for warnAndLeadTo.
func collectWarnings(r *http.Request) *http.Request {
	ctx, _ := warning.Collect(r.Context())
	return r.WithContext(ctx)
}

// warnAndLeadTo is leadTo, by way of a page with the request's warnings if it has any.
func (s *server) warnAndLeadTo(w http.ResponseWriter, r *http.Request, actor iam.Actor, path string, org auth.OrgID, done string, more ...string) error {
	if len(warning.From(r.Context()).Texts()) == 0 {
		return leadTo(w, r, path, org, done, more...)
	}
	return s.warnAndRedirect(w, r, actor, pageOf(path, org, more...))
}

// warnAndRedirect is the same for redirect.
func (s *server) warnAndRedirect(w http.ResponseWriter, r *http.Request, actor iam.Actor, next string) error {
	warnings := warning.From(r.Context()).Texts()
	if len(warnings) == 0 {
		return redirect(w, r, next)
	}
	f, err := s.frame(r, actor)
	if err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "warnings.html", warningsPage{frame: f, Warnings: warnings, Next: next})
}
