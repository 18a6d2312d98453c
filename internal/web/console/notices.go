package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
)

const noticesPath = "/server/notices"

// A noticesPage lets an administrator give notice to all organisations. Its frame has the current notices.
type noticesPage struct {
	frame
	said
	Form []input
}

func (s *server) showNotices(w http.ResponseWriter, r *http.Request, actor iam.Actor, p noticesPage) (err error) {
	if err := actor.MayAdminister(); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Form = refill(r,
		input{Name: "text", Label: "Text", Type: "area", Rows: 3, Max: 800, Hint: "Give the time zone with any time that you name."},
		input{Name: "until", Label: "Show it until", Type: "datetime-local"},
		input{Name: "mail", Label: "E-mail", Choices: []choice{{"", "Send none"}, {"owners", "Send it to the owners of all organisations"}}},
	)
	return s.render(w, r, p.status(), "notices.html", p)
}

func (s *server) submitNotice(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := s.changeNotices(r, actor); err != nil {
		return showRefusal(w, r, actor, err, s.showNotices, noticesPage{})
	}
	return redirect(w, r, noticesPath+"?done=saved")
}

func (s *server) changeNotices(r *http.Request, actor iam.Actor) error {
	if id := posted(r, "delete"); id != "" {
		return s.Incidents.DeleteNotice(r.Context(), actor, id)
	}
	until, err := formTime(r, "until")
	if err != nil {
		return err
	}
	_, err = s.Incidents.CreateNotice(r.Context(), actor, posted(r, "text"), until, posted(r, "mail") != "")
	return err
}
