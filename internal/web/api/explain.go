package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

func (s *server) explainRoutes(r router) {
	get(r, "/orgs/{org}/explain", "explain", "Check a topic permission, and show the deciding rule", s.explain)
	get(r, "/orgs/{org}/readers", "list-readers", "List who may receive a topic", s.listReaders)
	get(r, "/orgs/{org}/refusals", "list-refusals", "List refusals, newest first", s.listRefusals)
	get(r, "/orgs/{org}/refusals/{id}", "get-refusal", "Explain a refusal by its reference number", s.getRefusal)
	get(r, "/server/refusals", "list-server-refusals", "List failed handshakes, and refused clients of no organisation", s.listStrangers)
}

// Explanation says whether something is allowed, and why.
type Explanation struct {
	Allowed bool   `json:"allowed"`
	Topic   string `json:"topic,omitempty" doc:"The organisation's topic that the client's topic maps to."`
	Rule    string `json:"rule,omitempty" doc:"The last matching rule, which decides. Absent: no rule matches, so access is denied."`
	Source  string `json:"source,omitempty" doc:"Where the rule comes from."`
	Reason  string `json:"reason" doc:"In words."`
}

func (s *server) explain(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Who    string `query:"who" required:"true" minLength:"3" maxLength:"200" doc:"device:TYPE:ID, gateway:TYPE:ID, application:KEY, user:NAME or person:ID."`
	Action string `query:"action" required:"true" enum:"publish,subscribe,receive" doc:"What it would do."`
	Topic  string `query:"topic" required:"true" minLength:"1" maxLength:"2048" doc:"The topic as the client writes it; a filter for subscribe."`
	Client string `query:"client" maxLength:"256" doc:"Its client identifier; default: any that it may use."`
}) (*body[Explanation], error) {
	who, err := records.ParseWhoIn(in.org(), in.Who)
	if err != nil {
		return nil, err
	}
	q := verify.Question{Org: in.org(), Who: who, Client: in.Client, Topic: in.Topic}
	for _, a := range []auth.Action{auth.Publish, auth.Subscribe, auth.Receive} {
		if a.String() == in.Action {
			q.Action = a
		}
	}
	e, err := s.registry.Verifier.Explain(ctx, actor, q)
	if err != nil {
		return nil, err
	}
	return &body[Explanation]{Body: Explanation(e)}, nil
}

// Reader is somebody who may receive a topic.
type Reader struct {
	Who    string `json:"who" doc:"As kind:id."`
	Client string `json:"client,omitempty" doc:"A client identifier that has this access."`
	Source string `json:"source" doc:"The source of the rule that allows it."`
}

func (s *server) listReaders(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Topic string `query:"topic" required:"true" minLength:"1" maxLength:"2048" doc:"A topic name of the organisation."`
	After string `query:"after" maxLength:"1024" doc:"The next value of the previous page. Each page checks 1000 candidates, so a short or empty page may not be the last."`
}) (*body[list[Reader]], error) {
	all, next, err := s.registry.Verifier.Readers(ctx, actor, in.org(), in.Topic, iam.Page{After: in.After})
	return replyPage(all, next, err, func(r verify.Reader) Reader {
		return Reader{Who: r.Who.Kind.String() + ":" + r.Who.ID, Client: r.Client, Source: r.Source}
	})
}

// Refusal is that somebody was refused something, once or many times.
type Refusal struct {
	ID     string    `json:"id" doc:"The reference number sent to the client."`
	Who    string    `json:"who" doc:"As kind:org:id. For connect, the identity that the client claimed."`
	Client string    `json:"client,omitempty"`
	Action string    `json:"action" enum:"connect,publish,subscribe,enrol,renew"`
	Topic  string    `json:"topic,omitempty"`
	Reason string    `json:"reason" doc:"Of the latest."`
	Count  int64     `json:"count" doc:"How often."`
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"`

	FullQueue *FullQueue `json:"full_queue,omitempty" doc:"The session that caused it. Absent if the caller is limited to groups."`
}

func refused(r refusal.Refusal) Refusal {
	return Refusal{ID: r.ID, Who: r.Principal, Client: r.Client, Action: r.Action, Topic: r.Topic, Reason: r.Reason, Count: r.Count,
		First: utc(r.First), Last: utc(r.Last), FullQueue: fullQueueOf(r.FullOwner, r.FullClient)}
}

// InWho is whom a list is about.
type InWho struct {
	Who string `query:"who" maxLength:"200" doc:"Only for this client: device:TYPE:ID, application:KEY or user:NAME."`
}

// who returns nobody if none was named.
func (in InWho) who(org auth.OrgID) (auth.Principal, error) {
	if in.Who == "" {
		return auth.Principal{}, nil
	}
	return records.ParseWhoIn(org, in.Who)
}

func (s *server) listRefusals(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InWho
	Limit int `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of results."`
}) (*body[list[Refusal]], error) {
	who, err := in.who(in.org())
	if err != nil {
		return nil, err
	}
	all, err := s.registry.Verifier.RefusedLately(ctx, actor, in.org(), who)
	if err != nil {
		return nil, err
	}
	return newList(all[:min(len(all), in.Limit)], "", refused), nil
}

func (s *server) listStrangers(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[list[Refusal]], error) {
	all, err := s.registry.Verifier.RefusedStrangers(ctx, actor)
	return replyPage(all, "", err, refused)
}

func (s *server) getRefusal(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The number in the refusal."`
}) (*body[Refusal], error) {
	r, err := s.registry.Verifier.Refused(ctx, actor, in.org(), in.ID)
	return reply(r, err, refused)
}
