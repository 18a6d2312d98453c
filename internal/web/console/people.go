package console

import (
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A peoplePage lists everybody who has an account, for an administrator.
type peoplePage struct {
	frame
	said
	People []records.Person
	Me     records.Person
	Next   string
	Chosen string // in a form that was refused
}

func (s *server) showPeople(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := peoplePage{said: what, Chosen: r.PostFormValue("person")}
	var next string
	if p.People, next, err = s.registry.People.People(r.Context(), actor, iam.Page{After: r.URL.Query().Get("after")}); err != nil {
		return err
	}
	if next != "" {
		p.Next = "/people?after=" + url.QueryEscape(next)
	}
	if p.Me, err = s.registry.People.Person(r.Context(), actor, actor.Principal.ID); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	return s.render(w, r, what.status(), "people.html", p)
}

// exportPerson downloads the data of the person in the form, or else of the caller. It is a POST
// because it is put on the audit record.
func (s *server) exportPerson(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	who := posted(r, "person")
	if who == "" {
		who = actor.Principal.ID
	}
	write, err := s.Personal.Export(r.Context(), actor, who)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Content-Disposition", `attachment; filename="personal-data.zip"`)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Hour)) // else the usual one holds
	if err := write(r.Context(), w); err != nil {
		s.log.Error("export of personal data cut", "err", err)
		panic(http.ErrAbortHandler) // so that the browser does not keep half a file
	}
	return nil
}

// deleteAccount deletes an account if the form confirms it.
func (s *server) deleteAccount(r *http.Request, actor iam.Actor, who string) error {
	if posted(r, "sure") == "" {
		return errs.E(errs.Invalid, "tick the box to confirm that the account is to be deleted")
	}
	_, err := s.Personal.Delete(r.Context(), actor, who, secret.New(r.PostFormValue("present")))
	return err
}

func (s *server) deleteMe(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := s.deleteAccount(r, actor, actor.Principal.ID); err != nil {
		var what said
		if err := what.refused(err); err != nil {
			return err
		}
		return s.showAccount(w, r, actor, accountPage{Wrong: what.Wrong})
	}
	dropCookie(w)
	return redirect(w, r, "/sign-in")
}

func (s *server) deletePerson(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	r = collectWarnings(r)
	if err := actor.MayAdminister(); err != nil {
		return err
	}
	if err := s.deleteAccount(r, actor, posted(r, "person")); err != nil {
		return showRefusal(w, r, actor, err, s.showPeople, said{})
	}
	return s.warnAndRedirect(w, r, actor, "/people?done=deleted")
}
