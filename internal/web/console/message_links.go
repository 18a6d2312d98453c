package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

// A linkPage is what a link in a message opens. The proof in its path stands in for a session.
type linkPage struct {
	letterPage
	Title   string
	Look    guestBrand
	Alarm   *alarm.LinkedAlarm // to acknowledge
	Address string             // to confirm; without either, the page unsubscribes

	verified bool // the link is genuine, so the page may name the organisation
}

// A linkAction fills in the page of a link. It changes something only for a POST, because mail scanners follow links.
type linkAction func(r *http.Request, p *linkPage, org auth.OrgID, id, proof string) error

// messageLink returns the handler for all methods of a link.
func (s *server) messageLink(title string, act linkAction) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) (err error) {
		// With no-referrer, older browsers would post "Origin: null", which counts as another site.
		w.Header().Set("Referrer-Policy", "strict-origin")
		p, status := linkPage{Title: title}, http.StatusOK
		org := auth.OrgID(r.PathValue("org"))
		if refusal := act(r, &p, org, r.PathValue("id"), r.PathValue("proof")); refusal != nil {
			if status, err = p.refused(refusal); err != nil {
				return err
			}
		}
		if p.verified {
			if p.Look, err = s.guestBrandOf(r.Context(), org); err != nil {
				return err
			}
			if p.Look.Name, err = s.Brands.Name(r.Context(), org); optional(err) != nil {
				return err
			}
		}
		return s.render(w, r, status, "link.html", p)
	}
}

func (s *server) acknowledgeByLink(r *http.Request, p *linkPage, org auth.OrgID, id, proof string) error {
	a, err := s.Alarms.Linked(r.Context(), org, id, proof)
	if err != nil {
		return err
	}
	p.Alarm, p.Title, p.verified = &a, a.Rule, true
	if r.Method != http.MethodPost || a.State != alarm.Active {
		return nil
	}
	if err := s.Alarms.AcknowledgeLinked(r.Context(), org, id, proof, address(r)); err != nil {
		return err
	}
	p.Done = true
	return nil
}

func (s *server) confirmByLink(r *http.Request, p *linkPage, org auth.OrgID, id, proof string) error {
	if r.Method == http.MethodPost {
		if err := s.Alerts.Confirm(r.Context(), org, id, proof, address(r)); err != nil {
			return err
		}
	}
	c, err := s.Alerts.ContactToConfirm(r.Context(), org, id, proof)
	if err != nil {
		return err
	}
	p.Address, p.Done, p.verified = c.Address, c.Consent == "", true
	return nil
}

// unsubscribeByLink also serves mail programs, which post by themselves (RFC 8058).
func (s *server) unsubscribeByLink(r *http.Request, p *linkPage, org auth.OrgID, id, proof string) error {
	if r.Method != http.MethodPost {
		err := s.Alerts.CheckUnsubscribe(r.Context(), org, id, proof)
		p.verified = err == nil
		return err
	}
	if err := s.Alerts.Unsubscribe(r.Context(), org, id, proof, address(r)); err != nil {
		return err
	}
	p.Done, p.verified = true, true
	return nil
}
