package console

import (
	"crypto/rand"
	"errors"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	joinPath    = "/sign-in/join"
	joinPurpose = "console/sign-in join"
)

// A heldIdentity is what a provider has asserted of somebody who has yet to prove their account here. The form carries it, sealed.
type heldIdentity struct {
	ID           string // it works once
	Ends         time.Time
	Org          auth.OrgID
	Provider     string
	Changed      time.Time // of the provider; after a change, the subject may be somebody else's
	Identity     oidc.Identity
	RefreshToken string // of Identity, whose JSON leaves it out
	MayStayApart bool
}

// A joinAccountPage asks somebody who comes through a provider for the account that they have already.
type joinAccountPage struct {
	Provider, Email string
	Held            string
	Reason          string // why they are asked; empty: they have chosen to
	Wrong           string
	MayStayApart    bool
}

// offerJoin shows the page that joins id with an account. why is nil if the person has asked for it.
func (s *server) offerJoin(w http.ResponseWriter, r *http.Request, p people.SignInProvider, id oidc.Identity, why *people.JoinError) (err error) {
	held := heldIdentity{ID: rand.Text(), Ends: time.Now().Add(attemptLife), Org: p.Org, Provider: p.Name, Changed: p.Changed,
		Identity: id, RefreshToken: id.RefreshToken.Reveal(), MayStayApart: why != nil && why.MayStayApart}
	page := joinAccountPage{Provider: p.Name, Email: id.Email, MayStayApart: held.MayStayApart}
	if why != nil {
		page.Reason = errs.Message(why)
	}
	page.Held, err = s.sealValue(joinPurpose, held)
	if err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "join_account.html", page)
}

// joinAccount takes the forms of offerJoin.
func (s *server) joinAccount(w http.ResponseWriter, r *http.Request) error {
	var held heldIdentity
	if !s.openValue(joinPurpose, r.PostFormValue("held"), &held) || !time.Now().Before(held.Ends) || s.finished.has(held.ID) {
		return s.refuseExternal(w, r, held.Org, errAttemptOver)
	}
	held.Identity.RefreshToken = secret.New(held.RefreshToken)
	p, _, err := s.through(r.Context(), held.Org, held.Provider, "")
	if err != nil {
		return s.refuseExternal(w, r, held.Org, err)
	}
	if !p.Changed.Equal(held.Changed) {
		return s.refuseExternal(w, r, held.Org, errAttemptOver)
	}
	token, err := s.joinPosted(r, p, people.ExternalOf(held.Identity))
	if err != nil && errs.CodeOf(err) == errs.Internal {
		return err
	}
	if err != nil {
		page := joinAccountPage{Provider: p.Name, Email: r.PostFormValue("email"), Held: r.PostFormValue("held"), Wrong: errs.Message(err),
			MayStayApart: held.MayStayApart}
		if errors.Is(err, people.ErrSecondFactor) || errors.Is(err, people.ErrMailedCode) {
			page.Wrong += "; type the password again, and the code"
		}
		return s.render(w, r, http.StatusUnauthorized, "join_account.html", page)
	}
	if !s.finished.take(held.ID, held.Ends, time.Now()) {
		return s.refuseExternal(w, r, held.Org, errAttemptOver)
	}
	return s.enterExternal(w, r, p, held.Identity, token)
}

// joinPosted signs x in as the posted form says, and returns the session's token.
func (s *server) joinPosted(r *http.Request, p people.SignInProvider, x people.External) (token secret.String, err error) {
	switch r.PostFormValue("do") {
	case "apart":
		token, _, err = s.registry.People.SignInApart(r.Context(), p, x, address(r), r.UserAgent())
		return token, err
	case "invitation":
		code := secret.New(path.Base("/" + strings.TrimSpace(r.PostFormValue("invitation")))) // it may be the whole link
		token, _, err = s.registry.People.JoinByInvitation(r.Context(), p, x, code, address(r), r.UserAgent())
		return token, err
	case "signed-in":
		actor, err := s.session(r)
		if err != nil && errs.CodeOf(err) == errs.Unauthenticated {
			return token, errs.E(errs.Denied, "you are not signed in; sign in as before in another tab, and then choose this again")
		}
		if err != nil {
			return token, err
		}
		token, _, err = s.registry.People.JoinSignedIn(r.Context(), p, x, actor, r.UserAgent())
		return token, err
	}
	l := people.Login{Email: r.PostFormValue("email"), Password: secret.New(r.PostFormValue("password")), Code: secret.New(r.PostFormValue("code"))}
	token, _, err = s.registry.People.JoinExternal(r.Context(), p, x, l, address(r), r.UserAgent())
	return token, err
}
