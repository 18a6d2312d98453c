package console

import (
	"errors"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
)

// A firstPasswordPage asks somebody who has just accepted an invitation for a password.
type firstPasswordPage struct {
	said
	Look        guestBrand
	Email       string
	Unconfirmed bool // a code is on its way there
}

func (s *server) showFirstPassword(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) error {
	ctx := r.Context()
	me, err := s.registry.People.Person(ctx, actor, actor.Principal.ID)
	if err != nil {
		return err
	}
	if me.Password {
		return redirect(w, r, "/")
	}
	pending, err := s.registry.People.Pending(ctx, actor)
	if err != nil {
		return err
	}
	if me.Email == "" && pending == nil { // another account has the invitation's address
		return redirect(w, r, startPath+"/you")
	}
	f, err := s.frame(r, actor)
	if err != nil {
		return err
	}
	p := firstPasswordPage{said: what, Email: me.Email}
	if pending != nil {
		p.Email, p.Unconfirmed = pending.Email, true
	}
	if p.Look, err = s.guestBrandOf(ctx, f.Org.ID); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "welcome.html", p)
}

func (s *server) choosePassword(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	if code := posted(r, "code"); code != "" {
		if _, err := s.registry.People.ConfirmAddress(r.Context(), actor, secret.New(code)); err != nil {
			if errors.Is(err, people.ErrMembershipMoved) {
				return s.showMoved(w, r)
			}
			return showRefusal(w, r, actor, err, s.showFirstPassword, said{})
		}
	}
	if err := s.registry.People.SetFirstPassword(r.Context(), actor, secret.String{}, secret.New(r.PostFormValue("password"))); err != nil {
		return showRefusal(w, r, actor, err, s.showFirstPassword, said{})
	}
	return redirect(w, r, firstPage(f))
}

// showMoved asks somebody whose membership has moved to their older account to sign in with that.
func (s *server) showMoved(w http.ResponseWriter, r *http.Request) error {
	dropCookie(w)
	return s.showSignIn(w, r, http.StatusOK, signInPage{Wrong: errs.Message(people.ErrMembershipMoved)})
}

// firstPage returns where a new member begins.
func firstPage(f frame) string {
	if f.Org.SecondFactor {
		return startPath + "/factor"
	}
	return "/"
}
