package console

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const failuresPerPage = 50

// routeViews are what the templates of routes call.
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

// A routeForm is the form that creates or changes a route, with the result of its preview.
type routeForm struct {
	Main, More []input
	MoreOpen   bool
	Previewed  bool
	Wrong      string // why there is no preview
	Trials     []route.Trial
}

func newRouteForm(r *http.Request, spec route.Spec) routeForm {
	o := spec.Options
	password := "The password, token or secret key. It is sealed, and never shown."
	if spec.To != "" {
		password = "Leave it empty to keep the stored one."
	}
	f := routeForm{
		Main: refill(r,
			input{Name: "from", Label: "From", Value: spec.From, Max: 2000, Hint: "A topic filter such as site/#, or kafka://HOST:PORT/TOPIC"},
			input{Name: "to", Label: "To", Value: spec.To, Max: 2000,
				Hint: "Such as postgres://db.example.com/plant, kafka://HOST:PORT/TOPIC, https://example.com/in or topic:alerts/{device}"},
			input{Name: "where", Label: "Where", Value: spec.Where, Max: 4096, Optional: true, Hint: "A condition in JSONata, such as celsius > 80"},
			input{Name: "transform", Label: "Transform", Value: spec.Transform, Type: "area", Rows: 2, Optional: true,
				Hint: `The new payload in JSONata, such as {"hot": celsius}`},
		),
		More: refill(r,
			input{Name: "username", Label: "User name", Value: o.Username, Optional: true},
			input{Name: "password", Label: "Password", Type: "password", Max: 4096, Optional: true, Hint: password},
			input{Name: "table", Label: "Table or measurement", Value: o.Table, Optional: true},
			input{Name: "layout", Label: "Rows", Value: o.Layout, Optional: true,
				Choices: []choice{{"", "As usual for the destination"}, {destination.Raw, "One per message"}, {destination.Readings, "One per reading"}}},
			input{Name: "sasl", Label: "Kafka's SASL mechanism", Value: o.SASL, Optional: true,
				Choices: []choice{
					{"", "PLAIN, or none without a user name"}, {"scram-sha-256", "SCRAM-SHA-256"}, {"scram-sha-512", "SCRAM-SHA-512"},
					{"oauthbearer", "OAUTHBEARER"},
				}},
			input{Name: "token_url", Label: "OAuth token URL", Value: o.TokenURL, Max: 2000, Optional: true,
				Hint: "The user name and the password are the client's id and secret. Without a URL, the password is the token."},
			input{Name: "scope", Label: "OAuth scope", Value: o.Scope, Max: 2000, Optional: true},
			input{Name: "extensions", Label: "OAuth extensions", Value: o.Extensions, Max: 2000, Optional: true, Hint: "NAME=VALUE,NAME=VALUE"},
			input{Name: "delivery", Label: "Delivery to Kafka", Value: o.Delivery, Optional: true,
				Choices: []choice{{"", "Exactly once"}, {destination.AtLeastOnce, "At least once, without transactions"}}},
			input{Name: "certificate", Label: "Kafka client certificate (PEM)", Value: o.Certificate, Type: "area", Rows: 2, Optional: true},
			input{Name: "key", Label: "Its private key (PEM)", Type: "area", Rows: 2, Secret: true, Optional: true,
				Hint: "It is sealed, and never shown. Leave it empty to keep a stored one."},
			input{Name: "fields", Label: "InfluxDB's field for texts", Value: o.Fields, Optional: true,
				Choices: []choice{{"", "CHANNEL_text"}, {destination.SharedFields, "CHANNEL, unless it holds numbers"}}},
			input{Name: "batch_size", Label: "HTTPS batch size", Value: o.Specific()["batch_size"], Type: "number", Optional: true,
				Hint: "The most messages in a request, up to 500."},
			input{Name: "region", Label: "S3 region", Value: o.Region, Optional: true},
			input{Name: "ca", Label: "CA certificate (PEM)", Value: o.CA, Type: "area", Optional: true,
				Hint: "Without one, the system's CAs verify the other side."},
		),
	}
	for _, in := range f.More {
		f.MoreOpen = f.MoreOpen || in.Value != ""
	}
	return f
}

func postedRoute(r *http.Request) route.Spec {
	batchSize, err := strconv.Atoi(cmp.Or(posted(r, "batch_size"), "0"))
	if err != nil {
		batchSize = -1 // the service refuses it, and names the range
	}
	return route.Spec{
		From: posted(r, "from"), To: posted(r, "to"), Where: posted(r, "where"), Transform: posted(r, "transform"),
		Password: secret.New(r.PostFormValue("password")), Key: secret.New(posted(r, "key")),
		Options: destination.Options{
			Username: posted(r, "username"), Table: posted(r, "table"), Layout: posted(r, "layout"),
			SASL: posted(r, "sasl"), Region: posted(r, "region"), CA: posted(r, "ca"), Certificate: posted(r, "certificate"),
			TokenURL: posted(r, "token_url"), Scope: posted(r, "scope"), Extensions: posted(r, "extensions"),
			Delivery: posted(r, "delivery"), Fields: posted(r, "fields"), BatchSize: batchSize,
		},
	}
}

// A routesPage lists the routes of an organisation.
type routesPage struct {
	frame
	said
	routeViews
	Routes []route.Route
	Name   []input
	Form   routeForm
}

func (s *server) showRoutes(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := routesPage{said: what, Form: newRouteForm(r, route.Spec{}), Name: refill(r, input{Name: "name", Label: "Name", Max: 36})}
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return err
	}
	p.Routes, err = s.Routes.List(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	if err := s.previewRoute(r, actor, p.Org.ID, &p.Form); err != nil {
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
	p.Form = newRouteForm(r, p.Route.Spec)
	if err := s.previewRoute(r, actor, p.Org.ID, &p.Form); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "route.html", p)
}

// previewRoute tries the posted form on live messages, if its button for that was pressed.
func (s *server) previewRoute(r *http.Request, actor iam.Actor, org auth.OrgID, form *routeForm) (err error) {
	if posted(r, "do") != "preview" {
		return nil
	}
	spec := postedRoute(r)
	if (spec.Options.Username != "" || spec.Options.SASL != "") && spec.Password.Reveal() == "" {
		spec.Password = secret.New("unused") // a preview connects to nothing, and a form never has the stored one
	}
	if spec.Key.Reveal() == "" {
		spec.Options.Certificate = ""
	}
	form.Trials, err = s.Routes.Preview(r.Context(), actor, org, spec, nil)
	form.Previewed = err == nil
	var what said
	if err != nil {
		err = what.refused(err)
	}
	form.Wrong = what.Wrong
	return err
}

// submitRoute handles every form of the page that view shows.
func (s *server) submitRoute(view view) handler {
	return with(s.ofOrg, func(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
		var what said
		if posted(r, "do") == "preview" {
			return view(w, r, actor, what)
		}
		next, err := s.changeRoute(r, actor, f.Org.ID)
		if err != nil {
			return showRefusal(w, r, actor, err, view, what)
		}
		return redirect(w, r, next)
	})
}

// changeRoute does what a form asks for, and returns the page that follows.
func (s *server) changeRoute(r *http.Request, actor iam.Actor, org auth.OrgID) (next string, err error) {
	ctx, name, spec, outcome := r.Context(), r.FormValue("route"), postedRoute(r), "saved"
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
	case "update":
		_, err = s.Routes.Update(ctx, actor, org, name, changeTo(spec))
	default:
		name = posted(r, "name")
		_, err = s.Routes.Create(ctx, actor, org, name, spec)
	}
	return pageOf("/routes/one", org, "route", name, "done", outcome), err
}

// changeTo replaces every setting, but the password and the key only if there is a new one.
func changeTo(spec route.Spec) route.Change {
	o := spec.Options
	c := route.Change{
		From: &spec.From, To: &spec.To, Where: &spec.Where, Transform: &spec.Transform,
		Username: &o.Username, Table: &o.Table, Layout: &o.Layout, SASL: &o.SASL, Region: &o.Region, CA: &o.CA,
		Certificate: &o.Certificate, TokenURL: &o.TokenURL, Scope: &o.Scope, Extensions: &o.Extensions,
		Delivery: &o.Delivery, Fields: &o.Fields, BatchSize: &o.BatchSize,
	}
	if key := spec.Key.Reveal(); key != "" {
		c.Key = &key
	}
	if password := spec.Password.Reveal(); password != "" {
		c.Password = &password
	}
	return c
}
