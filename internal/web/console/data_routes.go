package console

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const failuresPerPage = 50

// routeViews has the methods that the templates of routes call.
type routeViews struct{}

// Badge returns the data of a state's badge.
func (routeViews) Badge(state string) map[string]string {
	colours := map[string]string{delivery.Connecting: "wait", delivery.Running: "good", delivery.Paused: "off"}
	return map[string]string{"State": cmp.Or(colours[state], "bad"), "Words": stateWords(state)}
}

// Excerpt returns the beginning of a payload as text.
func (routeViews) Excerpt(payload []byte) string {
	return safetext.Ellipsis(safetext.Escape(string(payload[:min(len(payload), 1000)])), 300)
}

// A routesPage lists the routes of an organisation.
type routesPage struct {
	frame
	said
	routeViews
	Routes []route.Route
	Kinds  []tab
	Name   []input
	Form   routeForm
}

func (s *server) showRoutes(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := routesPage{said: what}
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return err
	}
	p.Routes, err = s.Routes.List(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	p.Form = newRouteForm(r, p.frame, route.Spec{})
	for _, k := range routeKinds {
		p.Kinds = append(p.Kinds, tab{k.Words, pageOf("/routes", p.Org.ID, "kind", k.Name) + "#form", k == p.Form.Kind})
	}
	p.Name = refill(r, input{Name: "name", Label: "Name", Type: "id", Called: "route", Value: p.Form.Kind.Name, Max: 36})
	if err := p.refused(s.tryRoute(r, actor, p.frame, &p.Form)); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "routes.html", p)
}

// A routePage shows one route and its failed messages.
type routePage struct {
	frame
	said
	routeViews
	Route    route.Route
	Failures []delivery.Failure
	Hidden   bool   // the viewer may receive no messages
	Next     string // the address of the following failures
	Form     routeForm
	Scope    rights   // its devices
	Effects  []string // of the posted settings on the backlog, which the viewer is to confirm
	// Choosable says that the posted settings have another condition or transformation.
	Choosable bool
}

// LostPosition reports whether the route waits because its position in the database is gone or older.
func (p routePage) LostPosition() bool {
	return slices.Contains(p.Route.Status.Changed, destination.PositionPart)
}

// DeletionWarning says what is lost with the route.
func (p routePage) DeletionWarning() string {
	status := p.Route.Status
	return fmt.Sprintf("This also deletes its backlog and its failed messages. Waiting now: %d. Failed: %d.", status.Lag, status.Failed)
}

func (s *server) showRoute(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	ctx, name := r.Context(), r.FormValue("route")
	p := routePage{said: what}
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return err
	}
	p.Route, err = s.Routes.Get(ctx, actor, p.Org.ID, name)
	if err != nil {
		return err
	}
	after, _ := strconv.ParseInt(r.FormValue("after"), 10, 64) // anything else is the first page
	var next int64
	p.Failures, next, err = s.Routes.Failed(ctx, actor, p.Org.ID, name, after, failuresPerPage)
	p.Hidden = errs.CodeOf(err) == errs.Denied
	if err != nil && !p.Hidden {
		return err
	}
	if next != 0 {
		p.Next = pageOf("/routes/one", p.Org.ID, "route", name, "after", strconv.FormatInt(next, 10))
	}
	p.Form = newRouteForm(r, p.frame, p.Route.Spec)
	if devices := cmp.Or(postedDevices(r), p.Route.Devices); devices != nil {
		p.Scope.Limited = devices.Limited
		p.Scope.Groups, err = s.groupTicks(ctx, actor, p.frame, devices.Groups)
		if err != nil {
			return err
		}
	}
	if err := p.refused(s.tryRoute(r, actor, p.frame, &p.Form)); err != nil {
		return err
	}
	p.Effects = s.unconfirmedEffects(r, actor, p.frame)
	sameExpressions := posted(r, "where") == p.Route.Where && posted(r, "transform") == p.Route.Transform
	p.Choosable = !sameExpressions && p.Route.Status.Lag > 0
	return s.render(w, r, p.status(), "route.html", p)
}

// unconfirmedEffects returns the effects of the posted settings on a route's backlog, if Save was pressed for the first time.
func (s *server) unconfirmedEffects(r *http.Request, actor iam.Actor, f frame) []string {
	if posted(r, "do") != "update" {
		return nil
	}
	spec, err := s.postedRoute(r, actor, f)
	if err != nil {
		return nil
	}
	effects, _ := s.Routes.Effects(r.Context(), actor, f.Org.ID, r.FormValue("route"), changeTo(spec)) // saving reports a mistake
	return effects
}

func onlyTries(r *http.Request) bool {
	return posted(r, "do") == "preview" || posted(r, "do") == "test"
}

// tryRoute tests the posted form's connection, or tries it on live messages, if a button for that was pressed.
func (s *server) tryRoute(r *http.Request, actor iam.Actor, f frame, form *routeForm) error {
	if !onlyTries(r) {
		return nil
	}
	ctx, name := r.Context(), posted(r, "route")
	spec, err := s.postedRoute(r, actor, f)
	switch {
	case err != nil:
	case posted(r, "do") == "preview":
		form.Trials, err = s.Routes.Preview(ctx, actor, f.Org.ID, withoutSecrets(spec), nil)
		form.Previewed = err == nil
	case name == "":
		form.Tested, err = s.Routes.Probe(ctx, actor, f.Org.ID, spec)
	default:
		form.Tested, err = s.Routes.ProbeChange(ctx, actor, f.Org.ID, name, changeTo(spec))
	}
	return err
}

// withoutSecrets makes a route without secrets valid. A preview connects to nothing, and a form never has the stored secrets.
func withoutSecrets(spec route.Spec) route.Spec {
	if (spec.Options.Username != "" || spec.Options.SASL != "") && spec.Password.Reveal() == "" {
		spec.Password = secret.New("unused")
	}
	if spec.Key.Reveal() == "" {
		spec.Options.Certificate = ""
	}
	return spec
}

// submitRoute handles every form of the page that view shows.
func (s *server) submitRoute(view view) handler {
	return with(s.ofOrg, func(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
		var what said
		if onlyTries(r) || len(s.unconfirmedEffects(r, actor, f)) > 0 {
			return view(w, r, actor, what)
		}
		next, err := s.changeRoute(r, actor, f)
		if err != nil {
			return showRefusal(w, r, actor, err, view, what)
		}
		return redirect(w, r, next)
	})
}

// changeRoute does what a form asks for, and returns the page that follows.
func (s *server) changeRoute(r *http.Request, actor iam.Actor, f frame) (next string, err error) {
	ctx, org, name, outcome := r.Context(), f.Org.ID, r.FormValue("route"), "saved"
	spec, err := s.postedRoute(r, actor, f)
	if err != nil {
		return "", err
	}
	switch do := posted(r, "do"); do {
	case "pause", "resume":
		err = s.Routes.SetPaused(ctx, actor, org, name, do == "pause")
	case "delete":
		return pageOf("/routes", org, "done", "deleted"), s.Routes.Delete(ctx, actor, org, name)
	case "retry":
		outcome = "sent"
		_, err = s.Routes.Retry(ctx, actor, org, name, posted(r, "message"))
	case "skip":
		outcome = "skipped"
		_, err = s.Routes.Skip(ctx, actor, org, name, 1)
	case "discard":
		outcome = "deleted"
		_, err = s.Routes.Discard(ctx, actor, org, name, posted(r, "message"))
	case "accept", "resend":
		err = s.Routes.Accept(ctx, actor, org, name, do == "resend")
	case "update", "confirm":
		_, err = s.Routes.Update(ctx, actor, org, name, changeTo(spec))
	case route.KeepBacklog, route.ApplyBacklog:
		change := changeTo(spec)
		change.Backlog = do
		_, err = s.Routes.Update(ctx, actor, org, name, change)
	default:
		name = posted(r, "name")
		_, err = s.Routes.Create(ctx, actor, org, name, spec)
	}
	return pageOf("/routes/one", org, "route", name, "done", outcome), err
}
