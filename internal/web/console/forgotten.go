package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
)

// A letterPage is a page to which a link in an e-mail leads, or from which one is
// asked for.
type letterPage struct {
	Wrong string
	Done  bool
	Mail  bool // the server sends e-mail
}

// refused fills in why something was not done, and returns the status for it. What is
// nobody's fault is returned as it is.
func (p *letterPage) refused(err error) (int, error) {
	switch errs.CodeOf(err) {
	case errs.Invalid, errs.Denied, errs.NotFound, errs.Conflict, errs.Unauthenticated, errs.Exhausted:
		p.Wrong = errs.Message(err)
		return http.StatusUnprocessableEntity, nil
	}
	return 0, err
}

func (s *server) forgotten(w http.ResponseWriter, r *http.Request) error {
	return s.render(w, r, http.StatusOK, "forgotten.html", letterPage{Mail: s.registry.People.SendsMail()})
}

// askReset has a link sent. What it answers is the same for everybody.
func (s *server) askReset(w http.ResponseWriter, r *http.Request) error {
	p, status := letterPage{Mail: s.registry.People.SendsMail(), Done: true}, http.StatusOK
	if err := s.registry.People.ForgotPassword(r.Context(), r.PostFormValue("email"), address(r)); err != nil {
		p.Done = false
		if status, err = p.refused(err); err != nil {
			return err
		}
	}
	return s.render(w, r, status, "forgotten.html", p)
}

// disownAsk shows a button: programs follow links before people do.
func (s *server) disownAsk(w http.ResponseWriter, r *http.Request) error {
	return s.render(w, r, http.StatusOK, "disown.html", letterPage{})
}

func (s *server) disown(w http.ResponseWriter, r *http.Request) error {
	p, status := letterPage{Done: true}, http.StatusOK
	if err := s.registry.People.Disown(r.Context(), secret.New(r.PathValue("code")), address(r)); err != nil {
		p.Done = false
		if status, err = p.refused(err); err != nil {
			return err
		}
	}
	return s.render(w, r, status, "disown.html", p)
}

// A joinPage shows an invitation to whoever has its code.
type joinPage struct {
	Look guestBrand
	people.Invited
	Wrong string
}

func (s *server) joinAsk(w http.ResponseWriter, r *http.Request) error {
	return s.showInvited(w, r, http.StatusOK, "")
}

func (s *server) showInvited(w http.ResponseWriter, r *http.Request, status int, wrong string) error {
	x, err := s.registry.People.Invited(r.Context(), secret.New(r.PathValue("code")))
	if err != nil {
		return badLink(err)
	}
	guestBrand, err := s.guestBrandOf(r.Context(), x.Org)
	if err != nil {
		return err
	}
	return s.render(w, r, status, "join.html", joinPage{Invited: x, Wrong: wrong, Look: guestBrand})
}

// join accepts an invitation: as who is signed in in this browser, or as somebody new.
func (s *server) join(w http.ResponseWriter, r *http.Request) error {
	code := secret.New(r.PathValue("code"))
	to := "/"
	var err error
	if r.PostFormValue("new") != "" {
		var token secret.String
		if token, _, err = s.registry.People.Enter(r.Context(), code, r.PostFormValue("name"), people.ForConsole, address(r), r.UserAgent()); err == nil {
			setCookie(w, token)
			to = "/welcome"
		}
	} else {
		var actor iam.Actor
		if actor, err = s.session(r); err == nil {
			r = collectWarnings(r)
			_, err = s.registry.People.Accept(r.Context(), actor, code)
			if err == nil {
				return s.warnAndRedirect(w, r, actor, to)
			}
		} else if errs.CodeOf(err) == errs.Unauthenticated {
			err = errs.E(errs.Denied, "you are not signed in: sign in first, then open the link again")
		}
	}
	if code := errs.CodeOf(err); err != nil {
		if code == errs.Invalid || code == errs.Denied || code == errs.Conflict || code == errs.Exhausted {
			return s.showInvited(w, r, http.StatusUnprocessableEntity, errs.Message(err))
		}
		return badLink(err)
	}
	return redirect(w, r, to)
}

// badLink says that a link is good no more: it has nothing to do with who is signed in.
func badLink(err error) error {
	if errs.CodeOf(err) == errs.Unauthenticated {
		return errs.E(errs.NotFound, "%s", errs.Message(err))
	}
	return err
}
