package console

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

// chooseAlerts has somebody told of alerts as they choose.
func (s *server) chooseAlerts(ctx context.Context, r *http.Request, actor iam.Actor, p *accountPage) error {
	p.Done = "Saved"
	return s.alerts.Choose(ctx, actor, alert.Choice{Org: auth.OrgID(r.PostFormValue("org")), Severity: alert.Severity(r.PostFormValue("severity")), Often: r.PostFormValue("often")})
}

func (s *server) unsubscribeAsk(w http.ResponseWriter, r *http.Request) error {
	return s.render(w, r, http.StatusOK, "unsubscribe.html", letterPage{})
}

// unsubscribe ends e-mails about alerts. Mail programs press the button by themselves
// (RFC 8058), and so nobody has to be signed in.
func (s *server) unsubscribe(w http.ResponseWriter, r *http.Request) error {
	p, status := letterPage{Done: true}, http.StatusOK
	if err := s.alerts.Unsubscribe(r.Context(), auth.OrgID(r.PathValue("org")), r.PathValue("person"), r.PathValue("proof"), address(r)); err != nil {
		p.Done = false
		if status, err = p.refused(err); err != nil {
			return err
		}
	}
	return s.render(w, r, status, "unsubscribe.html", p)
}
