package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
)

func (s *server) traceRoutes(r router) {
	get(r, "/orgs/{org}/traces", "list-traces", "List the traces that run or can still be read", byOrg(s.Traces.List, listOf(traceOf)))
	create(r, "/orgs/{org}/traces", "create-trace", "Trace the packets of chosen clients", s.createTrace)
	get(r, "/orgs/{org}/traces/{id}/events", "read-trace", "Read a trace until it ends: a stream of JSON objects, one a line", s.readTrace)
	remove(r, "/orgs/{org}/traces/{id}", "end-trace", "Stop a trace early", doByID[InTrace](s.Traces.Stop))
	r.api.OpenAPI().Paths["/orgs/{org}/traces/{id}/events"].Get.Responses["200"].Content = map[string]*huma.MediaType{
		ndjson: {Schema: r.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[TraceEvent](), true, "")}}
}

// checkEvery is how often it is asked whether the reader of a stream may still read it.
const checkEvery = 400 * time.Millisecond

const ndjson = "application/x-ndjson"

// TraceChoice is what a trace shows: what all that is given lets pass.
type TraceChoice struct {
	Client   string `json:"client,omitempty" maxLength:"512" doc:"A client identifier."`
	Who      string `json:"who,omitempty" maxLength:"512" doc:"A device, API key or user, as device:TYPE:ID, application:KEY or user:NAME."`
	Address  string `json:"address,omitempty" maxLength:"64" doc:"An address, or a network such as 10.0.0.0/8."`
	Topic    string `json:"topic,omitempty" maxLength:"1024" doc:"A topic filter, as the client or as the organisation names topics."`
	Minutes  int    `json:"minutes,omitempty" minimum:"1" maximum:"30" default:"5" doc:"How long the trace runs."`
	Payloads bool   `json:"payloads,omitempty" doc:"Keep the payloads of messages too; this requires the permission trace:payload."`
}

// Trace is a trace that runs, or can still be read.
type Trace struct {
	ID string `json:"id"`
	TraceChoice
	By      string    `json:"by" doc:"Who started it, as kind:org:id."`
	Started time.Time `json:"started"`
	Ends    time.Time `json:"ends" doc:"When it ends, or has ended."`
}

func traceOf(t packettrace.Trace) Trace {
	return Trace{ID: t.ID, TraceChoice: TraceChoice(t.Choice), By: t.By, Started: utc(t.Started), Ends: utc(t.Ends)}
}

type InTrace struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"40" doc:"The trace."`
}

func (in InTrace) id() string { return in.ID }

func (s *server) createTrace(ctx context.Context, actor iam.Actor, in *inOrgBody[TraceChoice]) (*created[Trace], error) {
	t, err := s.Traces.Start(ctx, actor, in.org(), packettrace.Choice(in.Body))
	if err != nil {
		return nil, err
	}
	return &created[Trace]{Location: base + "/orgs/" + in.Org + "/traces/" + t.ID, Body: traceOf(t)}, nil
}

// TraceEvent is one line of a trace.
type TraceEvent struct {
	Number     int64         `json:"number" doc:"Counts from 1; a gap means that events were dropped."`
	Time       time.Time     `json:"time"`
	Connection uint64        `json:"connection" doc:"A number that tells connections apart."`
	Who        string        `json:"who,omitempty" doc:"The client, as kind:org:id; absent if unknown."`
	Client     string        `json:"client,omitempty"`
	Address    string        `json:"address,omitempty"`
	Kind       string        `json:"kind" enum:"received,sent,decided" doc:"A packet from the client or to it, or a decision."`
	What       string        `json:"what" doc:"The type of the packet, or what was decided about: connect, publish, subscribe, deliver, limit or end."`
	Refused    bool          `json:"refused,omitempty"`
	Topic      string        `json:"topic,omitempty" doc:"As the client names it."`
	Inside     string        `json:"org_topic,omitempty" doc:"As the organisation names it, if that is something else."`
	Size       int           `json:"size,omitempty" doc:"Of the packet, in bytes."`
	Facts      []TraceFact   `json:"facts,omitempty" doc:"What else the packet says."`
	Reason     string        `json:"reason,omitempty"`
	Rule       string        `json:"rule,omitempty" doc:"The topic rule that decided."`
	Payload    *TracePayload `json:"payload,omitempty"`
}

// TraceFact is something that a packet says.
type TraceFact struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// TracePayload is the payload of a message, as far as it may be seen.
type TracePayload struct {
	Size  int    `json:"size"`
	Shown bool   `json:"shown" doc:"Whether its bytes may be seen."`
	Bytes []byte `json:"bytes,omitempty" doc:"The first 4,096."`
}

func traceEvent(e packettrace.Event) TraceEvent {
	x := TraceEvent{Number: e.Number, Time: utc(e.Time), Connection: e.Connection, Who: e.Who, Client: e.Client, Address: e.Address, Kind: e.Kind, What: e.What,
		Refused: e.Refused, Topic: e.Topic, Inside: e.Inside, Size: e.Size, Reason: e.Reason, Rule: e.Rule}
	for _, f := range e.Facts {
		x.Facts = append(x.Facts, TraceFact(f))
	}
	if e.Payload != nil {
		p := TracePayload(*e.Payload)
		x.Payload = &p
	}
	return x
}

// readTrace streams the events of a trace, one JSON object a line, from those that are
// kept until the trace ends.
func (s *server) readTrace(ctx context.Context, actor iam.Actor, in *struct {
	InTrace
	After int64 `query:"after" minimum:"0" doc:"Start after the event with this number."`
}) (*huma.StreamResponse, error) {
	if err := inflight.Stream(ctx); err != nil {
		return nil, err
	}
	reading, err := s.Traces.Read(ctx, actor, in.org(), in.ID, in.After)
	if err != nil {
		return nil, err
	}
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		defer reading.Close()
		r, w := humago.Unwrap(ctx)
		s.streamTrace(w, r, reading)
	}}, nil
}

// streamTrace writes until the trace is over. If its reader may not read any more, or
// the server stops, the answer is cut, so that it is not taken for a whole one.
func (s *server) streamTrace(w http.ResponseWriter, r *http.Request, reading *packettrace.Reading) {
	ctx, cancel := context.WithCancel(r.Context())
	rc := http.NewResponseController(w)
	var watching sync.WaitGroup
	written := make(chan struct{})
	watching.Go(func() {
		s.watchReader(ctx, r, reading)
		cancel()
		for { // a write that is under way, or begins only now, has no time any more
			select {
			case <-written:
				return
			case <-time.After(checkEvery / 4):
				_ = rc.SetWriteDeadline(time.Now())
			}
		}
	})
	err := writeTrace(ctx, w, rc, reading)
	close(written)
	cancel()
	watching.Wait()
	if err != nil && r.Context().Err() == nil {
		panic(http.ErrAbortHandler)
	}
}

func writeTrace(ctx context.Context, w http.ResponseWriter, rc *http.ResponseController, reading *packettrace.Reading) error {
	w.Header().Set("Content-Type", ndjson)
	w.WriteHeader(http.StatusOK)
	out := json.NewEncoder(w)
	for {
		// HTTP/2 ends a stream whose deadline passes even when nothing is written.
		err := errors.Join(rc.Flush(), rc.SetWriteDeadline(time.Time{}))
		if err != nil {
			return err
		}
		some, over, err := reading.Next(ctx)
		if err != nil {
			return err
		}
		if err := rc.SetWriteDeadline(time.Now().Add(maxTime)); err != nil {
			return err
		}
		for i := range some {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := out.Encode(traceEvent(some[i])); err != nil {
				return err
			}
		}
		if over {
			return nil
		}
	}
}

// watchReader returns when whoever reads a trace may not read it any more, or nobody
// does. A check that cannot be made is a no.
func (s *server) watchReader(ctx context.Context, r *http.Request, reading *packettrace.Reading) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.stop:
			return
		case <-tick.C:
		}
		actor, err := s.caller(r)
		if err == nil {
			err = s.Traces.May(ctx, actor, reading)
		}
		if err != nil {
			return
		}
	}
}
