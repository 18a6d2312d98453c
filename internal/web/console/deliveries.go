package console

import (
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

// due reports whether a delivery is being attempted, or is about to be. While an attempt is made, it has no error yet.
func due(d alert.Delivery) bool {
	wait := time.Until(d.Next)
	return d.State == alert.Waiting && (wait < 5*time.Second || d.Error == "" && wait < 10*time.Minute)
}

// A deliveryPage shows what was sent to a contact over HTTPS, and what it answered.
type deliveryPage struct {
	frame
	said
	Hook alert.Contact
	Sent alert.Sent
}

// Due is like contactPage.Due.
func (p deliveryPage) Due() bool { return !p.Hook.Disabled && due(p.Sent.Delivery) }

// Millis is how long an attempt took.
func (deliveryPage) Millis(d time.Duration) int64 { return d.Milliseconds() }

func (s *server) showDelivery(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := deliveryPage{said: what}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if p.Hook, err = s.Alerts.OneWebhook(r.Context(), actor, p.Org.ID, r.PathValue("id")); err != nil {
		return err
	}
	if p.Sent, err = s.Alerts.OneDelivery(r.Context(), actor, p.Org.ID, p.Hook.ID, r.PathValue("delivery")); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "delivery.html", p)
}

// resend sends a delivery to a webhook again.
func (s *server) resend(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	id, delivery := r.PathValue("id"), r.PathValue("delivery")
	if _, err := s.Alerts.Resend(r.Context(), actor, f.Org.ID, id, delivery); err != nil {
		return showRefusal(w, r, actor, err, s.showDelivery, said{})
	}
	return leadTo(w, r, "/contacts/"+id+"/"+delivery, f.Org.ID, "tried")
}
