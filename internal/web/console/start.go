package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A startPage leads somebody who is new from the sign-in link to the first message of a
// device. Nothing is kept about how far they came: that follows from what there is, and
// each step can be left out or done elsewhere.
type startPage struct {
	ofDevice bool // it is about a device, also where the first steps would make an MQTT user
	frame
	howTo
	Step    string // "you", "factor", "device" or "ready"
	Me      records.Person
	Pending *people.PendingAddress // an address that waits for its code
	New     *newFactor
	Codes   []string // new recovery codes
	Wrong   string   // why something was not done

	// Of the device, or the MQTT user.
	Type, ID string
	Source   string // as the readings have it
	Fresh    bool   // its token was made just now
}

// startPath is where somebody begins who has nothing to sign in with again.
const startPath = "/start"

// isNew reports whether a has neither password nor passkey, and no provider to sign them in.
func (s *server) isNew(ctx context.Context, a iam.Actor) (bool, error) {
	if a.Provider != "" {
		return false, nil
	}
	me, err := s.registry.People.Person(ctx, a, a.Principal.ID)
	if err != nil || me.Password {
		return false, err
	}
	factors, _, err := s.registry.People.Factors(ctx, a)
	for _, f := range factors {
		if f.Confirmed && f.Kind == "passkey" {
			return false, err
		}
	}
	return err == nil, err
}

// start leads to the first step that is not done.
func (s *server) start(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	next := startPath + "/device"
	factors, _, err := s.registry.People.Factors(r.Context(), actor)
	if err != nil {
		return err
	}
	if len(factors) == 0 {
		next = startPath + "/factor"
	}
	fresh, err := s.isNew(r.Context(), actor)
	if err != nil {
		return err
	}
	if fresh {
		next = startPath + "/you"
	}
	return redirect(w, r, next)
}

// startStep shows a step.
func (s *server) startStep(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	p := startPage{Step: r.PathValue("step")}
	switch p.Step {
	case "you", "factor", "device":
		return s.showStart(w, r, actor, p)
	case "ready":
		return s.showReady(w, r, actor, p, secret.String{})
	}
	return s.notFound(w, r)
}

// showStart completes p and shows it.
func (s *server) showStart(w http.ResponseWriter, r *http.Request, actor iam.Actor, p startPage) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	needs := "user:write"
	if p.Org.Watson {
		needs = "device:write"
	}
	pointless := p.Wrong == "" && !p.MayForAll(needs) // after a refusal, the page gives the reason
	if p.Step == "device" && (p.Org.ID == "" || pointless) {
		return redirect(w, r, "/") // which says what they can do
	}
	typed := p.Me
	if p.Me, err = s.registry.People.Person(ctx, actor, actor.Principal.ID); err != nil {
		return err
	}
	if p.Pending, err = s.registry.People.Pending(ctx, actor); err != nil {
		return err
	}
	status := http.StatusOK
	if p.Wrong != "" {
		status = http.StatusUnprocessableEntity
		p.Me.Name, p.Me.Email = cmp.Or(typed.Name, p.Me.Name), cmp.Or(typed.Email, p.Me.Email)
	}
	p.Type, p.ID = cmp.Or(p.Type, "sensor"), cmp.Or(p.ID, "my-first-device")
	return s.render(w, r, status, "start.html", p)
}

// startDo does what a step asks for, and leads to the next.
func (s *server) startDo(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	p := startPage{Step: r.PathValue("step")}
	do, ok := map[string]func(http.ResponseWriter, *http.Request, iam.Actor, *startPage) error{
		"you": s.startYou, "factor": s.startFactor, "device": s.startDevice, "token": s.startToken,
	}[p.Step]
	if !ok {
		return s.notFound(w, r)
	}
	err := do(w, r, actor, &p)
	if errors.Is(err, people.ErrMembershipMoved) {
		return s.showMoved(w, r)
	}
	switch errs.CodeOf(err) {
	case errs.Invalid, errs.Denied, errs.NotFound, errs.Conflict, errs.Exhausted:
		if err != nil {
			p.Wrong = errs.Message(err)
			return s.showStart(w, r, actor, p)
		}
	}
	return err
}

// startYou says who the person is, and gives them something to sign in with again.
func (s *server) startYou(w http.ResponseWriter, r *http.Request, actor iam.Actor, p *startPage) error {
	ctx := r.Context()
	if code := r.PostFormValue("code"); code != "" {
		if _, err := s.registry.People.ConfirmAddress(ctx, actor, secret.New(code)); err != nil {
			return err
		}
		return redirect(w, r, startPath+"/factor")
	}
	p.Me = records.Person{Name: r.PostFormValue("name"), Email: r.PostFormValue("email")}
	if _, err := s.registry.People.SetMe(ctx, actor, people.PersonChange{Name: &p.Me.Name, Email: &p.Me.Email, Present: secret.New(r.PostFormValue("present"))}); err != nil {
		return err
	}
	if err := s.registry.People.SetFirstPassword(ctx, actor, secret.New(r.PostFormValue("present")), secret.New(r.PostFormValue("password"))); err != nil {
		return err
	}
	next := startPath + "/factor"
	if waits, err := s.registry.People.Pending(ctx, actor); err != nil || waits != nil {
		next = startPath + "/you" // which asks for the code
	}
	return redirect(w, r, next)
}

// startFactor adds an authenticator, and then confirms it.
func (s *server) startFactor(w http.ResponseWriter, r *http.Request, actor iam.Actor, p *startPage) error {
	var a accountPage
	if id := r.PostFormValue("id"); id != "" {
		p.New = &newFactor{ID: id} // for another try: its key is not shown again
		if err := s.confirmFactor(r.Context(), r, actor, &a); err != nil {
			return err
		}
		p.New, p.Codes = nil, a.Codes
		return s.showStart(w, r, actor, *p)
	}
	if err := s.addFactor(r.Context(), r, actor, &a); err != nil {
		return err
	}
	p.New = a.New
	return s.showStart(w, r, actor, *p)
}

// startDevice creates a device or an MQTT user.
func (s *server) startDevice(w http.ResponseWriter, r *http.Request, actor iam.Actor, p *startPage) error {
	ctx := r.Context()
	org, err := s.formOrg(r, actor)
	if err != nil {
		return err
	}
	p.Type, p.ID = r.PostFormValue("type"), r.PostFormValue("id")
	var token secret.String
	if org.Watson {
		_, err := s.registry.Devices.CreateDeviceType(ctx, actor, records.DeviceType{Org: org.ID, ID: p.Type})
		if err != nil && errs.CodeOf(err) != errs.Conflict && errs.CodeOf(err) != errs.Denied { // that it is there already is fine
			return err
		}
		if _, token, err = s.registry.Devices.CreateDevice(ctx, actor, records.Device{Org: org.ID, Type: p.Type, ID: p.ID}); err != nil {
			return err
		}
	} else {
		u := records.User{Org: org.ID, Name: p.ID}
		if org.Hemtjanst {
			u.Role = "provider"
		} else {
			for _, action := range []string{"publish", "subscribe", "receive"} {
				u.Rules = append(u.Rules, records.Rule{Action: action, Filter: "home/%u/#"})
			}
		}
		if _, token, err = s.registry.Users.CreateUser(ctx, actor, u); err != nil {
			return err
		}
	}
	return s.showReady(w, r, actor, *p, token)
}

// startToken gives the device another token, for whoever has lost the first.
func (s *server) startToken(w http.ResponseWriter, r *http.Request, actor iam.Actor, p *startPage) error {
	p.Step = "device"
	org, err := s.formOrg(r, actor)
	if err != nil {
		return err
	}
	p.Type, p.ID = r.PostFormValue("type"), r.PostFormValue("id")
	who := auth.Principal{Org: org.ID, Kind: auth.User, ID: p.ID}
	if org.Watson {
		d, err := s.registry.Devices.Device(r.Context(), actor, org.ID, p.Type, p.ID)
		if err != nil {
			return err
		}
		who = d.Principal()
	}
	token, err := s.registry.Credentials.RotateToken(r.Context(), actor, who, credentials.Rotation{})
	if err != nil {
		return err
	}
	return s.showReady(w, r, actor, *p, token)
}

// showReady tells how the device connects, and waits for what it says. Its token is there
// only in the answer to the request that made it.
func (s *server) showReady(w http.ResponseWriter, r *http.Request, actor iam.Actor, p startPage, token secret.String) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Step, p.Type, p.ID = "ready", cmp.Or(p.Type, r.FormValue("type")), cmp.Or(p.ID, r.FormValue("id"))
	if err := s.addInstructions(r, actor, &p, token); err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "start.html", p)
}

// addInstructions fills in what the parts "how to" and "waiting" need.
func (s *server) addInstructions(r *http.Request, actor iam.Actor, p *startPage, token secret.String) (err error) {
	if err := copied(p.Type, p.ID); err != nil {
		return err
	}
	c := newClient(s.reached(), p.Org)
	if p.Fresh = token.Reveal() != ""; p.Fresh {
		c.Password = token.Reveal()
	}
	if p.Org.Watson || p.ofDevice {
		if _, err := s.registry.Devices.Device(r.Context(), actor, p.Org.ID, p.Type, p.ID); err != nil {
			return err
		}
		c = c.device(p.Type, p.ID)
		p.Source = p.Type + "/" + p.ID
	} else {
		c = c.user(p.ID, s.username(r.Context(), p.Org.ID, p.ID), p.Org)
		p.Source = c.Topic
	}
	p.howTo, err = newHowTo(c)
	return err
}

// RefusalsAddress is that of the refusals of the client that is awaited.
func (p startPage) RefusalsAddress() string {
	who := "user:" + p.ID
	if p.Org.Watson {
		who = "device:" + p.Type + ":" + p.ID
	}
	return pageOf(refusalsPath, p.Org.ID, "who", who)
}

// Address is that of the page without what was made for it.
func (p startPage) Address() string {
	return startPath + "/ready?" + url.Values{"org": {string(p.Org.ID)}, "type": {p.Type}, "id": {p.ID}}.Encode()
}
