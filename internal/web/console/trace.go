package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
)

// maxSights is how many events a page is sent with; the script adds to them.
const maxSights = 500

// A tracesPage has the form that starts a trace, and the traces that can be read.
type tracesPage struct {
	frame
	said
	By, What, Topic, Minutes input
	Payloads                 bool // ticked
	Traces                   []traceRow
}

type traceRow struct {
	packettrace.Trace
	About string // in words
	Over  bool
	By    string
}

// ClientPage returns the page of the client that is traced, or "" if the trace names none.
func (t traceRow) ClientPage(org auth.OrgID) string {
	if t.Choice.Client != "" {
		return pageOf("/clients/one", org, "client", t.Choice.Client)
	}
	who, err := records.ParseWho(t.Choice.Who)
	if err != nil {
		return ""
	}
	return pageOf("/clients", org, "search", who.ID, "show", "all") // "device" stands for a gateway too
}

// traceBy are the ways to choose whom to trace, with how each is written.
var traceBy = []choice{
	{"device", "a device, as type/id"}, {"client", "a client identifier"}, {"address", "an address or network"},
	{"application", "an API key"}, {"user", "an MQTT user"}, {"topic", "a topic filter"},
}

func (s *server) tracesPage(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showTraces(w, r, actor, said{})
}

func (s *server) showTraces(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := tracesPage{said: what, Payloads: r.FormValue("payloads") != ""}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.By = input{Name: "by", Label: "Choose by", Value: r.FormValue("by"), Choices: traceBy}
	p.What = input{Name: "what", Label: "Which one", Value: r.FormValue("what"), Called: "client, device, address, application, user"}
	p.Topic = input{Name: "topic", Label: "Topic filter", Value: r.FormValue("topic"), Optional: true}
	p.Minutes = input{Name: "minutes", Label: "For", Value: r.FormValue("minutes"), Choices: []choice{{"5", "5 minutes"}, {"1", "a minute"}, {"15", "15 minutes"}, {"30", "half an hour"}}}
	all, err := s.Traces.List(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	for _, t := range all {
		row, err := s.rowOf(r.Context(), actor, t)
		if err != nil {
			return err
		}
		p.Traces = append(p.Traces, row)
	}
	return s.render(w, r, what.status(), "traces.html", p)
}

// rowOf describes a trace, with the name of who started it.
func (s *server) rowOf(ctx context.Context, actor iam.Actor, t packettrace.Trace) (traceRow, error) {
	row := traceRow{Trace: t, About: aboutTrace(t.Choice), Over: !time.Now().Before(t.Ends)}
	who := records.ParseLogged(t.By)
	row.By = who.Kind.String() + " " + who.ID
	if who.Kind == auth.Person {
		p, err := s.registry.People.Person(ctx, actor, who.ID)
		if err != nil && errs.CodeOf(err) != errs.NotFound && errs.CodeOf(err) != errs.Denied {
			return row, err
		}
		if row.By = "another member"; err == nil {
			row.By = p.Name
		}
	}
	return row, nil
}

// aboutTrace says in words what a trace looks at.
func aboutTrace(c packettrace.Choice) string {
	var all []string
	if kind, id, ok := strings.Cut(c.Who, ":"); ok {
		all = append(all, map[string]string{"device": "device", "application": "API key", "user": "MQTT user"}[kind]+" "+strings.Replace(id, ":", "/", 1))
	}
	for _, x := range [][2]string{{"client", c.Client}, {"clients from", c.Address}, {"topics like", c.Topic}} {
		if x[1] != "" {
			all = append(all, x[0]+" "+x[1])
		}
	}
	return strings.Join(all, ", ")
}

// choiceOf reads the form that starts a trace.
func choiceOf(r *http.Request) packettrace.Choice {
	c := packettrace.Choice{Topic: strings.TrimSpace(r.PostFormValue("topic")), Payloads: r.PostFormValue("payloads") != ""}
	c.Minutes, _ = strconv.Atoi(r.PostFormValue("minutes")) // 0 is refused
	what := strings.TrimSpace(r.PostFormValue("what"))
	switch by := r.PostFormValue("by"); by {
	case "device":
		c.Who = "device:" + strings.Replace(what, "/", ":", 1)
	case "application", "user":
		c.Who = by + ":" + what
	case "address":
		c.Address = what
	case "topic":
		c.Topic = what
	default:
		c.Client = what
	}
	return c
}

func (s *server) startTrace(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	t, err := s.Traces.Start(r.Context(), actor, org.ID, choiceOf(r))
	if err != nil {
		return showRefusal(w, r, actor, err, s.showTraces, said{})
	}
	return redirect(w, r, pageOf("/trace/"+t.ID, org.ID))
}

func (s *server) endTrace(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	id := r.PathValue("id")
	if err := s.Traces.Stop(r.Context(), actor, org.ID, id); err != nil {
		return err
	}
	return redirect(w, r, pageOf("/trace/"+id, org.ID))
}

// A tracePage shows what a trace has seen; its script adds what comes.
type tracePage struct {
	frame
	Trace  traceRow
	Sights []sight
	More   int // events before those
	Last   int64
	Blank  sight // what the script makes lines of
}

func (s *server) oneTrace(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := tracePage{frame: f}
	reading, err := s.Traces.Read(r.Context(), actor, p.Org.ID, r.PathValue("id"), 0)
	if err != nil {
		return err
	}
	defer reading.Close()
	if p.Trace, err = s.rowOf(r.Context(), actor, reading.Trace); err != nil {
		return err
	}
	all, over := reading.New()
	p.Trace.Over = over
	if p.More = max(0, len(all)-maxSights); p.More > 0 {
		all = all[p.More:]
	}
	for i := range all {
		p.Sights, p.Last = append(p.Sights, sightOf(&all[i])), all[i].Number
	}
	return s.render(w, r, http.StatusOK, "trace.html", p)
}

// traceEvents streams what a trace sees as server-sent events.
func (s *server) traceEvents(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	token, err := token(r)
	if err != nil {
		return err
	}
	org, err := s.queryOrg(r, actor)
	if err != nil {
		return err
	}
	after, err := strconv.ParseInt(r.URL.Query().Get("after"), 10, 64)
	if err != nil || after < 0 {
		return errs.E(errs.Invalid, "after must be the number of an event")
	}
	if last, err := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64); err == nil { // it was cut, and goes on
		after = max(after, last)
	}
	if !s.streams.enter(actor.Principal.ID) {
		return errs.E(errs.Exhausted, "Too many live pages are open; close one.")
	}
	defer s.streams.leave(actor.Principal.ID)
	if err := inflight.Stream(r.Context()); err != nil {
		return err
	}
	reading, err := s.Traces.Read(r.Context(), actor, org.ID, r.PathValue("id"), after)
	if err != nil {
		return err
	}
	defer reading.Close()

	ctx, cancel := context.WithCancelCause(r.Context())
	out := &stream{w: w, rc: http.NewResponseController(w), writeIn: s.writeIn}
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel(nil)
	may := func(ctx context.Context, a iam.Actor, _ auth.OrgID) error { return s.Traces.May(ctx, a, reading) }
	watch.Go(func() { s.watch(ctx, cancel, out, reader{actor, token, address(r), org.ID, may}, nil) })
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	w.WriteHeader(http.StatusOK)
	err = out.send("hello", after)
	for err == nil {
		var over bool
		if over, err = sendSights(ctx, out, reading); over {
			_ = out.send("over", reading.ID) // it ends either way
			return nil
		}
	}
	switch why := context.Cause(ctx); {
	case errors.Is(why, errSignedOut), errors.Is(why, errStopping):
		_ = out.send("bye", why.Error())
	}
	return nil
}

// sendSights sends what is next, or says that the connection is alive.
func sendSights(ctx context.Context, out *stream, reading *packettrace.Reading) (over bool, err error) {
	within, cancel := context.WithTimeout(ctx, aliveEvery)
	defer cancel()
	some, over, err := reading.Next(within)
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case err != nil:
		return false, out.alive()
	case len(some) == 0:
		return over, nil
	}
	all := make([]sight, 0, len(some))
	for i := range some {
		all = append(all, sightOf(&some[i]))
	}
	if err := out.write(fmt.Sprintf("id: %d\n", some[len(some)-1].Number)); err != nil {
		return false, err
	}
	return over, out.send("sights", all)
}
